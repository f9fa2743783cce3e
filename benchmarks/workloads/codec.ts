import { rate, type Workload } from './workload.ts';

const DIRECTIONS = {
  encode: 'Repeatedly encodes messages of one shape.',
  decode: 'Repeatedly decodes one message.',
  both: 'Encodes and then decodes each message.',
} as const;

/** Single-threaded. Codecs write into a shared buffer if they can. */
export const CODEC: readonly Workload[] = [
  ...Object.entries(DIRECTIONS).flatMap(([direction, about]) =>
    ['small', 'realistic'].map((size) => workload(`${direction}-${size}`, about)),
  ),
  workload('both-mixed', 'Encodes and then decodes small and realistic messages alternately.'),
];

function workload(name: string, about: string): Workload {
  return { name, about, results: [rate(name, 'values/s')], count: 1_000_000, limit: 'limit:compiled' };
}
