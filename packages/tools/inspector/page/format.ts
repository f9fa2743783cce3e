const COMPACT = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });

export const count = (value: number | undefined): string => value?.toLocaleString('en') ?? '–';
export const compact = (value: number): string =>
  COMPACT.format(value < 10 ? Number(value.toFixed(1)) : Math.round(value));
export const plural = (value: number, noun: string): string => `${count(value)} ${noun}${value === 1 ? '' : 's'}`;
export const clock = (at: number): string => new Date(at).toLocaleTimeString('en-GB');

export function bytes(value: number): string {
  const power = Math.min(3, Math.floor(Math.log10(Math.max(1, value)) / 3));
  return `${compact(value / 1_000 ** power)} ${['B', 'kB', 'MB', 'GB'][power]}`;
}

export function duration(milliseconds: number, format = compact): string {
  const units = [
    [86_400_000, 'd'],
    [3_600_000, 'h'],
    [60_000, 'min'],
    [1_000, 's'],
  ] as const;
  const [size, unit] = units.find(([least]) => milliseconds >= least) ?? [1, 'ms'];
  return `${format(milliseconds / size)} ${unit}`;
}

/** Returns a time such as `5 s ago` or `in 3 d`. */
export function relative(at: number): string {
  const seconds = Math.round((at - Date.now()) / 1_000);
  if (seconds === 0) return 'now';
  const text = duration(1_000 * Math.abs(seconds), (value) => value.toFixed(0));
  return seconds > 0 ? `in ${text}` : `${text} ago`;
}

/** The colours of nodes and members. They are legible in both themes. */
const COLOURS = ['#6474e5', '#1fa596', '#e0932c', '#d4628f', '#3ba3dc', '#93a832', '#a070d6', '#8a8f9c'];

export const colourOf = (index: number): string => COLOURS[index % COLOURS.length] as string;
