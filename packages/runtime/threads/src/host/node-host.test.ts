import type { Logger, Transport } from '@troupe/actors';
import { expect, it } from 'vitest';
import { nodeHost } from './node-host.ts';

it("a node's clock is performance.now(), counted from the origin that all threads share", () => {
  const { clock } = nodeHost({} as Transport, {} as Logger);
  const told = (): number => performance.timeOrigin + performance.now();
  for (let round = 0; round < 100; round++) {
    const [before, now, after] = [told(), clock.now(), told()];
    expect(now).toBeGreaterThanOrEqual(before);
    expect(now).toBeLessThanOrEqual(after);
  }
});
