declare const TextDecoder: new (
  encoding: string,
  options: { readonly fatal: boolean },
) => { decode(bytes: Uint8Array): string };

const ENCODINGS: Readonly<Record<string, string>> = { '255,254': 'utf-16le', '254,255': 'utf-16be' };

/**
 * Returns the text of a file that a user has saved, without its byte order mark. The file is UTF-8 unless that mark
 * specifies UTF-16, as Windows PowerShell writes it.
 *
 * @throws TypeError for invalid bytes. Replacing them could make distinct keys or values equal.
 */
export function decodeText(file: Uint8Array | string): string {
  if (typeof file === 'string') return file.replace(/^\uFEFF/, '');
  return new TextDecoder(ENCODINGS[file.subarray(0, 2).join()] ?? 'utf-8', { fatal: true }).decode(file);
}
