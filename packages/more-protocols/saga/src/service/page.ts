/** Takes encoded sagas until they reach `bytesMax` in total. It reads no further, so `sagas` can encode them lazily. */
export function firstPage(sagas: Iterable<Uint8Array>, bytesMax: number): Uint8Array[] {
  const page: Uint8Array[] = [];
  let bytes = 0;
  for (const saga of sagas) {
    page.push(saga);
    bytes += saga.length;
    if (bytes >= bytesMax) break;
  }
  return page;
}
