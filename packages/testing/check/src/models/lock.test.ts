import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Call, History, Operation } from '../history/history.ts';
import { randomHistory } from '../history/random-history.fixture.ts';
import { HistoryRecorder } from '../history/recorder.ts';
import { checkLinearizability } from '../linearizability/linearizability.ts';
import { lock } from './lock.ts';

const TOKEN_MAX = 9;

/** The state of a real lock, whose last token is always known. */
interface Plain {
  readonly holder: number | undefined;
  readonly last: number;
}

/** Returns every transition of a real lock, trying each possible token if the token is unknown. */
function outcomes({ holder, last }: Plain, { f, value }: Call, output: unknown): readonly Plain[] {
  if (f === 'acquire') {
    if (holder !== undefined) return output === false || output === undefined ? [{ holder, last }] : [];
    const grants = Array.from({ length: TOKEN_MAX - last }, (_, i) => last + 1 + i);
    return grants.filter((t) => output === undefined || output === t).map((t) => ({ holder: t, last: t }));
  }
  const isHeld = holder === value;
  if (f === 'release' && output !== undefined && output !== isHeld) return [];
  return [isHeld ? { holder: undefined, last } : { holder, last }];
}

function hasOrder(left: readonly Operation<Call>[], state: Plain): boolean {
  if (left.every(({ outcome }) => outcome !== 'ok')) return true;
  return left.some((operation) => {
    const others = left.filter((other) => other !== operation);
    if (others.some(({ outcome, completed = 0 }) => outcome === 'ok' && completed < operation.invoked)) return false;
    return outcomes(state, operation.input, operation.output).some((next) => hasOrder(others, next));
  });
}

const isPossible = ({ operations }: History<Call>): boolean =>
  hasOrder(
    operations.filter(({ outcome }) => outcome !== 'fail'),
    { holder: undefined, last: 0 },
  );

test('a late expiry does not free the lock of a later holder with an unknown token', () => {
  const recorder = new HistoryRecorder<Call, unknown>();
  const calls: readonly (readonly [Call, unknown])[] = [
    [{ f: 'acquire' }, undefined], // 10
    [{ f: 'release' }, true],
    [{ f: 'acquire' }, undefined], // 20
    [{ f: 'expire', value: 10 }, null],
    [{ f: 'acquire' }, false],
    [{ f: 'release', value: 20 }, true],
  ];
  for (const [call, output] of calls) {
    recorder.invoke('c', call);
    recorder.ok('c', output);
  }
  expect(checkLinearizability(recorder.history(), lock()).verdict).toBe('ok');
});

test('accepts every behavior of a real lock when its tokens are unknown', async () => {
  const token = fc.constantFrom(1, 2, 3);
  const operation = fc.oneof(
    fc.record({ input: fc.constant({ f: 'acquire' }), output: fc.constantFrom(1, 2, 3, false, undefined, undefined) }),
    fc.record({
      input: fc.record({ f: fc.constant('release'), value: token }),
      output: fc.constantFrom(true, false, undefined),
    }),
    fc.record({ input: fc.record({ f: fc.constant('expire'), value: token }), output: fc.constant(null) }),
  );
  const seen = { possible: 0, impossible: 0, found: 0 };
  await fc.assert(
    fc.property(randomHistory<Call, unknown>(operation), (history) => {
      const possible = isPossible(history);
      const { verdict } = checkLinearizability(history, lock());
      seen[possible ? 'possible' : 'impossible']++;
      if (possible) expect(verdict).toBe('ok');
      else if (verdict === 'illegal') seen.found++;
    }),
    { numRuns: 2_000 },
  );
  expect(seen.possible).toBeGreaterThan(0);
  // The model may miss violations while the holder is `perhaps`.
  expect(seen.found).toBeGreaterThan(seen.impossible * 0.9);
});
