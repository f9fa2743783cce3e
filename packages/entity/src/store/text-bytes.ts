/**
 * Stores a string as big-endian UTF-16. Unlike UTF-8, this keeps unpaired surrogates distinct, and the bytes sort as the
 * strings do.
 */

export const textBytes = (text: string): Buffer => Buffer.from(text, 'utf16le').swap16();

export const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).swap16().toString('utf16le');
