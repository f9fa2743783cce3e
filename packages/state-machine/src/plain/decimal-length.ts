/** In these a few digits are enough to tell the length, but beside a power of ten. */
const LOG_16 = Math.log10(16);
const HEAD_DIGITS = 12;
/** More than what rounding adds up to in the largest bigint there can be. */
const DOUBT = 1e-6;

/**
 * The length of `value.toString()`, which would take seconds for a megabyte: hexadecimal digits are there at once. It is exact,
 * since members that count otherwise would refuse other commands.
 */
export function decimalLength(value: bigint): number {
  const isNegative = value < 0n;
  const magnitude = isNegative ? -value : value;
  const hexadecimal = magnitude.toString(16);
  if (hexadecimal.length <= HEAD_DIGITS) return value.toString().length;
  const head = Number.parseInt(hexadecimal.slice(0, HEAD_DIGITS), 16);
  const log = Math.log10(head) + (hexadecimal.length - HEAD_DIGITS) * LOG_16;
  const power = Math.round(log);
  const isBeside = Math.abs(log - power) < DOUBT;
  const digits = isBeside ? power + (magnitude >= 10n ** BigInt(power) ? 1 : 0) : Math.floor(log) + 1;
  return digits + (isNegative ? 1 : 0);
}
