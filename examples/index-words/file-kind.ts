/** Decides from its name and its first bytes whether a file is counted, and in which encoding. */

export type Encoding = 'utf8' | 'utf16le' | 'utf16be';
export type FileKind = Encoding | 'binary' | 'generated';

/** The number of bytes that `kindOf` inspects. */
export const HEAD_BYTES = 8_192;

/** Source maps, minified files, build caches and lock files. */
const GENERATED_NAME = /(\.map|[.-]min\.\w+|\.tsbuildinfo|\.lock|-lock\.(json|yaml)|npm-shrinkwrap\.json)$/;
/** The caches that build tools and test runners keep in `node_modules`. They contain source maps under any name. */
const TOOL_CACHE = /node_modules[\\/]\.([\w-]*cache|vite)[\\/]/;
const MINIFIABLE_NAME = /\.([cm]?js|css|json|svg)$/;
/** Code with a longer average line is minified. */
const LINE_LENGTH_MAX = 500;

export function hasGeneratedName(path: string): boolean {
  return GENERATED_NAME.test(path) || TOOL_CACHE.test(path);
}

/** @param isAll whether generated files are counted too */
export function kindOf(path: string, bytes: Buffer, isAll: boolean): FileKind {
  const head = bytes.subarray(0, HEAD_BYTES);
  const encoding = encodingOf(head);
  if (encoding === undefined) return 'binary';
  return !isAll && MINIFIABLE_NAME.test(path) && isMinified(head) ? 'generated' : encoding;
}

export function toUtf8(bytes: Buffer, encoding: Encoding): Buffer {
  return encoding === 'utf8' ? bytes : Buffer.from(decode(bytes, encoding));
}

function decode(bytes: Buffer, encoding: Encoding): string {
  if (encoding !== 'utf16be') return bytes.toString(encoding);
  return Buffer.from(bytes.subarray(0, bytes.length - (bytes.length % 2)))
    .swap16()
    .toString('utf16le');
}

/** As in Git, a NUL byte means binary. The exception is UTF-16, with a byte order mark or mostly ASCII text. */
function encodingOf(head: Buffer): Encoding | undefined {
  const hasMark = head.length >= 2 && [0xfeff, 0xfffe].includes(head.readUInt16LE(0));
  if (!hasMark && !head.includes(0)) return 'utf8';
  if (head.length % 2 === 1) return undefined;
  return (['utf16le', 'utf16be'] as const).find((encoding) => {
    const text = decode(head, encoding);
    if (text.includes('\0')) return false;
    return hasMark ? text.startsWith('\ufeff') : text.replace(/[ -~\s]/g, '').length < text.length / 4;
  });
}

function isMinified(head: Buffer): boolean {
  let lines = 1;
  for (let at = head.indexOf(0x0a); at !== -1; at = head.indexOf(0x0a, at + 1))
    if (++lines * LINE_LENGTH_MAX >= head.length) return false;
  return lines * LINE_LENGTH_MAX < head.length;
}
