import { rate, type Workload } from './workload.ts';

const DIRECTIONS = {
  encode: 'Encoding the same kind of message again and again.',
  decode: 'Decoding one encoded message again and again.',
  both: 'Encoding, then decoding, message by message.',
} as const;

/** One thread; into a shared buffer where the codec can. */
export const CODEC: readonly Workload[] = [
  ...Object.entries(DIRECTIONS).flatMap(([direction, about]) =>
    ['small', 'realistic'].map((size) => workload(`${direction}-${size}`, about)),
  ),
  workload('both-mixed', 'Encoding, then decoding, a small message and a realistic one in turn.'),
];

function workload(name: string, about: string): Workload {
  return { name, about, results: [rate(name, 'values/s')], count: 1_000_000, limit: 'limit:compiled' };
}
