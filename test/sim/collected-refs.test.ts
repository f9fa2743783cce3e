import { setImmediate } from 'node:timers/promises';
import { testSystem } from 'troupe/testkit';
import { expect, it } from 'vitest';
import { collectGarbage } from '../garbage.ts';

it('keeps the identity of a remote ref across a garbage collection on a deterministic host (stack seed 400)', async () => {
  await using system = testSystem();
  const remote = () => system.kernel.refs.stranger(1, 7);
  const seen = (() => new WeakSet([remote()]))();
  await setImmediate();
  collectGarbage();
  expect(seen.has(remote())).toBe(true);
});
