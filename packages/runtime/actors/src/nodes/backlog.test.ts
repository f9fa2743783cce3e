import { describe, expect, it } from 'vitest';
import { testSystem } from '../testkit/index.ts';
import { Backlog } from './backlog.ts';
import { FrameType, NO_ACTOR } from './wire.ts';

const MIB = 'x'.repeat(1 << 20);
const [SLOW, OTHER, SENDER] = [1, 2, 3];

/** Adds tells from outside an actor for as long as they are accepted, and returns their number. */
function fill(backlog: Backlog, target: number, payload: unknown = MIB): number {
  let count = 0;
  for (; count < 100 && backlog.accepts(target); count++)
    backlog.add(FrameType.Tell, 0, target, NO_ACTOR, 0, 0, payload, undefined);
  return count;
}

describe('the limit for messages from outside an actor', () => {
  it('is 64 MiB, and sent frames free their share', async () => {
    await using system = testSystem();
    const backlog = new Backlog(system.kernel, 1, true);
    expect(fill(backlog, SLOW)).toBe(64);
    let sent = 0;
    backlog.drain(() => sent++ < 10);
    expect(fill(backlog, OTHER)).toBe(10);
  });

  it('counts every row of a long list', async () => {
    await using system = testSystem();
    const rows = Array.from({ length: 20_000 }, () => ({ text: MIB.slice(0, 2_000) }));
    expect(fill(new Backlog(system.kernel, 1, true), SLOW, rows)).toBe(2);
  });

  it('leaves out messages from actors', async () => {
    await using system = testSystem();
    const backlog = new Backlog(system.kernel, 1, true);
    backlog.add(FrameType.Tell, 0, SLOW, SENDER, 0, 0, MIB, undefined);
    expect(fill(backlog, SLOW)).toBe(64);
  });

  it('leaves out messages for a paused actor, which accepts no more', async () => {
    await using system = testSystem();
    const backlog = new Backlog(system.kernel, 1, true);
    fill(backlog, SLOW);
    backlog.pause(new Set([SLOW]));
    expect([fill(backlog, SLOW), fill(backlog, OTHER)]).toEqual([0, 64]);
    backlog.resume(SLOW);
    backlog.drain(() => true);
    expect(fill(backlog, SLOW)).toBe(64);
  });
});
