/** The choices and the first mismatch of one run of the simulation of the service's components. */
import { inspect, isDeepStrictEqual } from 'node:util';
import type { ProcessWorld } from '@troupe/sim';

export class Trial {
  declare world: ProcessWorld<Record<string, unknown>, Trial>;
  mismatch: string | undefined = undefined;

  choose(n: number): number {
    return this.world.choose('number', n);
  }

  pick<const T>(values: readonly T[]): T {
    return this.world.pick('value', values);
  }

  oneIn(odds: number): boolean {
    return this.choose(odds) === odds - 1;
  }

  expect(subject: string, actual: unknown, expected: unknown): void {
    if (isDeepStrictEqual(actual, expected)) return;
    const [found, predicted] = [actual, expected].map((value) =>
      inspect(value, { depth: 5, maxStringLength: 40, breakLength: Infinity }),
    );
    this.mismatch ??= `${subject}\n  is ${found}\n not ${predicted}`;
  }
}

/** Returns the result of a call, or the code of its error. */
export function outcomeOf(call: () => unknown): unknown {
  try {
    return call();
  } catch (error) {
    return (error as { code?: string }).code ?? error;
  }
}
