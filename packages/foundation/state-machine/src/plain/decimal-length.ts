/** The leading hexadecimal digits determine the decimal length, except close to a power of ten. */
const LOG_16 = Math.log10(16);
const HEAD_DIGITS = 12;
/** More than the rounding error for the largest possible bigint. */
const DOUBT = 1e-6;

/**
 * Returns the length of `value.toString()`, which would take seconds to compute for a megabyte. The result must be
 * exact, because replicas that measured differently would reject different commands.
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
