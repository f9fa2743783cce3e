/** Decodes a user's file as UTF-8, or as the UTF-16 that Windows PowerShell writes. @throws TypeError for invalid bytes */
export function decodeText(bytes: Buffer): string {
  const encoding = { fffe: 'utf-16le', feff: 'utf-16be' }[bytes.toString('hex', 0, 2)] ?? 'utf-8';
  // Replacing invalid bytes with U+FFFD could make distinct keys or values compare equal.
  return new TextDecoder(encoding, { fatal: true }).decode(bytes);
}
