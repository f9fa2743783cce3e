/**
 * Stores a string as big-endian UTF-16. Unlike UTF-8, this keeps unpaired surrogates distinct, and the bytes sort as the
 * strings do.
 */

export const textBytes = (text: string): Buffer => Buffer.from(text, 'utf16le').swap16();

/** Like `textBytes`, but leaves `offset` bytes in front for the caller to fill. It is faster for the short text of a key. */
export function textBytesAfter(offset: number, text: string): Buffer {
  const bytes = Buffer.allocUnsafe(offset + 2 * text.length);
  for (let index = 0; index < text.length; index++) {
    const unit = text.charCodeAt(index);
    bytes[offset + 2 * index] = unit >> 8;
    bytes[offset + 2 * index + 1] = unit;
  }
  return bytes;
}

export const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).swap16().toString('utf16le');
