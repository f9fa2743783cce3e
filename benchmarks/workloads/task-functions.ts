/** The functions of the `tasks` suite. */

/** A fixed amount of work rather than of time, so that a pool's own CPU use counts against it. */
export const SEQUENCE_STEPS = 6_000_000;

export const slug = (title: string): string => title.toLowerCase().replaceAll(' ', '-');

export const identity = <Value>(value: Value): Value => value;

export function stepSequence(steps: number): number {
  let value = 1;
  for (let step = 0; step < steps; step++) value = Math.imul(value ^ (value >>> 13), 1_000_003);
  return value;
}
