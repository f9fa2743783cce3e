import { expect, it } from 'vitest';
import { Timekeeper } from './fixtures/timekeeper.ts';
import { BRIEF, discard, onEveryHost } from './hosts.ts';

onEveryHost('timers', {}, (stage) => {
  const spawn = () => stage.system.spawn(Timekeeper, stage.journal, { node: stage.there });

  it('fire once, as a message from the actor itself, in the order of their times', async () => {
    const keeper = await spawn();
    keeper.tell.later({ says: { second: 60, first: 5 } });
    expect(await stage.lines(2)).toEqual(['first', 'second']);
    keeper.tell.remind();
    expect((await stage.lines(3))[2]).toBe('mine');
  });

  it('repeat until they are cancelled', async () => {
    const keeper = await spawn();
    keeper.tell.start(2);
    expect(await stage.lines(3)).toEqual(['tick 1', 'tick 2', 'tick 3']);
    expect(await keeper.ask.cancel('beat')).toBe(false);
  });

  it('with the same name replace each other, and can be cancelled by name', async () => {
    const keeper = await spawn();
    await keeper.ask.named({ name: 'a', delay: 60_000, text: 'never' });
    await keeper.ask.named({ name: 'a', delay: 5, text: 'instead' });
    await keeper.ask.named({ name: 'b', delay: 60_000, text: 'never' });
    expect(await keeper.ask.cancel('b')).toBe(true);
    expect(await keeper.ask.cancel('b')).toBe(false);
    expect(await stage.lines(1)).toEqual(['instead']);
  });

  it('that fired while their actor was busy are not delivered after a reset, a cancellation or a failure', async () => {
    const keeper = await spawn();
    expect(await keeper.ask.late(false)).toBe(true);
    expect(await stage.lines(1)).toEqual(['new']);
    // A one-shot timer is gone after its message is handled.
    expect(await keeper.ask.cancel('once')).toBe(false);
    keeper.tell.late(true);
    await keeper.ask.later({ says: { 'of the next': 20 } });
    expect(await stage.lines(2)).toEqual(['new', 'of the next']);
  });

  it('end with the incarnation that set them, and with the actor', async () => {
    const keeper = await spawn();
    keeper.tell.later({ says: { 'of a failed incarnation': 5 }, end: 'crash' });
    // This timer is set later and runs longer, so the others would have fired first.
    await keeper.ask.later({ says: { 'of the next': 20 } });
    expect(await stage.lines(1)).toEqual(['of the next']);
    const before = stage.count('deadLetters');
    await keeper.ask.later({ says: { 'of a stopped actor': 5 }, end: 'stop' });
    await stage.system.stop(keeper);
    await (await spawn()).ask.later({ says: { end: 20 } });
    expect(await stage.lines(2)).toEqual(['of the next', 'end']);
    // They do not even produce dead letters.
    expect(stage.count('deadLetters')).toBe(before);
  });

  it('that repeat never overfill a mailbox: the excess becomes dead letters', async () => {
    const capacity = 10;
    const keeper = await stage.system.spawn(Timekeeper, stage.journal, {
      node: stage.there,
      mailbox: { capacity },
      ...BRIEF,
    });
    const before = stage.count('deadLetters');
    keeper.tell.beatWhileBusy(1);
    await stage.until(() => stage.count('deadLetters') > before);
    await discard(stage.system, keeper);
    const letters = stage.system.deadLetters.list().filter(({ target }) => (target as unknown) === keeper);
    const of = (reason: string): number => letters.filter((letter) => letter.reason === reason).length;
    expect(of('overflow')).toBeGreaterThan(0);
    // The queued messages were discarded with their timer.
    expect(of('stopped')).toBe(0);
  });

  it('reject an invalid delay, period or message kind', async () => {
    for (const [what, code] of [
      ['delay', 'TROUPE_OPTION_INVALID'],
      ['period', 'TROUPE_OPTION_INVALID'],
      ['kind', 'TROUPE_UNKNOWN_HANDLER'],
    ] as const)
      await expect((await spawn()).ask.wrong(what)).rejects.toMatchObject({ code });
  });

  it('and the clock and random numbers of a context come from its host', async () => {
    const keeper = await spawn();
    const [first, random, die] = await keeper.ask.time();
    const [second] = await keeper.ask.time();
    expect(second).toBeGreaterThanOrEqual(first);
    expect(random).toBeGreaterThanOrEqual(0);
    expect(random).toBeLessThan(1);
    expect([0, 1, 2, 3, 4, 5]).toContain(die);
  });
});
