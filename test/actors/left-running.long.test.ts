/** Work that an actor does not await, and work that it does after its last reply. */
import { describe, expect, it } from 'vitest';
import { Journal } from './fixtures/journal.ts';
import { Court, Dozer, Hasty, Pacer, REFUSED, Rebuffed, Refuser, Steward, Suitor, Waiter } from './fixtures/steward.ts';
import { Streamer } from './fixtures/streamer.ts';
import { Worker } from './fixtures/worker.ts';
import { onEveryHost } from './hosts.ts';

/** Enough milliseconds for a handler to start on a loaded machine. An ask that times out earlier is not handled. */
const IN_TIME = 1_500;

onEveryHost('an actor', { supervision: { intensity: 1_000 } }, (stage) => {
  const start = async (options: object = {}) => {
    const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
    const { journal, here: node } = stage;
    const steward = await stage.system.spawn(Steward, { worker, journal }, { node, ...options });
    return { worker, steward };
  };
  /** Stewards from other tests may still write to the stage's journal. */
  const ownJournal = () => stage.system.spawn(Journal, undefined, { node: 'main' });

  it('can ask in its stopped hook, although the deadline of its last ask has long passed', async () => {
    const { worker, steward } = await start();
    expect(await steward.ask.plain(undefined, { timeout: IN_TIME })).toBe('plain');
    await new Promise((resolve) => setTimeout(resolve, IN_TIME + 50));
    await stage.system.stop(steward);
    expect(await worker.ask.sum()).toBe(100);
  });

  it('can still ask, to clean up, after its own ask has timed out', async () => {
    const { worker, steward } = await start();
    await expect(steward.ask.hold(60_000, { timeout: IN_TIME })).rejects.toMatchObject({ code: 'TROUPE_ASK_TIMEOUT' });
    await stage.until(async () => (await worker.ask.sum()) === 1);
  });

  it('does not count as the caller when unawaited work asks while another handler is suspended', async () => {
    const { steward } = await start();
    steward.tell.hold(200);
    expect(await stage.lines(1)).toEqual(['plain']);
  });

  it('does not fail when its mailbox key function throws, and neither does the sender', async () => {
    const { worker, steward } = await start();
    steward.tell.hold(100);
    for (let n = 0; n < 4; n++) await steward.ask.price({ of: null as never }).catch(() => {});
    await stage.until(async () => (await worker.ask.sum()) === 1);
    expect(await steward.ask.plain()).toBe('plain');
    expect(stage.events.filter(({ type }) => type === 'failed')).toEqual([]);
  });

  it('keeps an unawaited sleep running when an unrelated ask is cancelled', async () => {
    const journal = await ownJournal();
    const pacer = await stage.system.spawn(Pacer, journal, { node: stage.there });
    const controller = new AbortController();
    const held = pacer.ask.hold(undefined, { signal: controller.signal });
    await stage.until(async () => (await journal.ask.lines()).length > 0);
    controller.abort();
    await expect(held).rejects.toMatchObject({ code: 'TROUPE_ASK_CANCELLED' });
    const before = await pacer.ask.paces();
    expect(await journal.ask.lines()).toEqual(['holds']);
    await stage.until(async () => (await pacer.ask.paces()) > before);
    await stage.system.stop(pacer);
  });

  it('fails if its started hook is rejected, rather than running half initialized', async () => {
    const refuser = await stage.system.spawn(Refuser, undefined, { node: stage.there });
    const rebuffed = await stage.system.spawn(Rebuffed, refuser, { node: stage.here, restart: 'temporary' });
    await expect(rebuffed.ask.plain()).rejects.toThrow();
    await stage.until(() => stage.events.some(({ type }) => type === 'failed'));
    expect(stage.events).toContainEqual(
      expect.objectContaining({ in: 'hooks.started', error: expect.objectContaining({ code: 'TROUPE_REFUSED' }) }),
    );
  });

  describe('that does not await its work', () => {
    it('is restarted outside the scope of that work, so the work of its new init is not dropped', async () => {
      // On the main thread, Node would exit on the unhandled rejection.
      if (!stage.isThreaded) return;
      const court = await stage.system.spawn(Court, undefined, { node: stage.here });
      const journal = await ownJournal();
      const herald = await court.ask.appoint(journal);
      await stage.until(async () => (await journal.ask.lines()).length > 0);
      const revoked = stage.count('deadRevoked');
      herald.tell.forget();
      await stage.until(async () => (await journal.ask.lines()).length > 1 || stage.count('deadRevoked') > revoked);
      expect(await journal.ask.lines()).toEqual(['is there', 'is there']);
    });

    it('fails when that work fails, and its node keeps running', async () => {
      // On the main thread, Node would exit on the unhandled rejection.
      if (!stage.isThreaded) return;
      const { steward } = await start({ restart: 'permanent' });
      const neighbour = await stage.system.spawn(Worker, undefined, { node: stage.here, name: 'neighbour' });
      neighbour.tell.add(1);
      const failures = () => stage.events.flatMap((event) => (event.type === 'failed' ? [event] : []));
      const forget = [
        () => steward.tell.forgetAsk(1),
        () => steward.tell.forgetSpawn('neighbour'),
        () => steward.tell.forgetOwn(),
      ];
      for (const [before, next] of forget.entries()) {
        next();
        await stage.until(() => failures().length > before);
      }
      for (const failure of failures()) {
        expect(failure.actor).toBe(steward);
        expect(failure.in).toBe('what it did not await');
      }
      expect(await neighbour.ask.sum()).toBe(1);
    });

    it('fails for a call that rejects immediately, even if its handler is not an async function', async () => {
      if (!stage.isThreaded) return;
      const { steward } = await start({ restart: 'permanent' });
      const told = () => stage.events.filter(({ type }) => type === 'failed' || type === 'node-down');
      for (const [before, what] of (Object.keys(REFUSED) as (keyof typeof REFUSED)[]).entries()) {
        steward.tell.forgetRefused(what);
        await stage.until(() => told().length > before);
        expect({ what, ...told().at(-1) }).toMatchObject({ what, type: 'failed', in: 'what it did not await' });
      }
    });

    it('is the only one to fail, even if other actors were rejected with the same error object', async () => {
      if (!stage.isThreaded) return;
      const spawn = () => stage.system.spawn(Suitor, undefined, { node: stage.here, restart: 'permanent' });
      const [sender, forgetful, other] = [await spawn(), await spawn(), await spawn()];
      const refuser = await stage.system.spawn(Refuser, undefined, { node: stage.here });
      const failed = () => stage.events.flatMap((event) => (event.type === 'failed' ? [`${event.actor}`] : []));
      for (const [before, how] of (['forget', 'forgetCall'] as const).entries()) {
        sender.tell.send({ refuser, forgetful, other, how });
        await stage.until(() => failed().length > before);
      }
      expect(failed()).toEqual([`${forgetful}`, `${forgetful}`]);
    });

    it('fails for an ask that times out, while the target whose handler was aborted does not', async () => {
      if (!stage.isThreaded) return;
      const spawn = () => stage.system.spawn(Waiter, undefined, { node: stage.here });
      const [forgetful, other] = [await spawn(), await spawn()];
      const failed = () => stage.events.flatMap((event) => (event.type === 'failed' ? [`${event.actor}`] : []));
      forgetful.tell.forget(other);
      await stage.until(() => failed().length > 0);
      expect(failed()).toEqual([`${forgetful}`]);
    });

    it('fails for an ask made in its init, while its node and its spawner do not', async () => {
      if (!stage.isThreaded) return;
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      const hasty = await stage.system.spawn(Hasty, worker, { node: stage.here, restart: 'temporary' });
      await stage.until(() => stage.events.some(({ type }) => type === 'failed'));
      expect(stage.events).toContainEqual(expect.objectContaining({ type: 'failed', actor: hasty }));
      expect(stage.events.filter(({ type }) => type === 'node-down')).toEqual([]);
    });

    it('can stop during an unawaited stream read, and its node keeps running', async () => {
      if (!stage.isThreaded) return;
      const streamer = await stage.system.spawn(Streamer, undefined, { node: stage.there });
      const { steward } = await start();
      steward.tell.forgetStream(streamer);
      expect(await steward.ask.plain()).toBe('plain');
      await stage.system.stop(steward);
      await stage.until(() => stage.warnings.includes('unawaited work failed after its incarnation ended'));
      expect(stage.events.filter(({ type }) => type === 'node-down')).toEqual([]);
    });

    it('can stop or fail during an unawaited sleep, and its node keeps running', async () => {
      if (!stage.isThreaded) return;
      const dozer = await stage.system.spawn(Dozer, undefined, { node: stage.here });
      const down = () => stage.events.filter(({ type }) => type === 'node-down');
      const failed = () =>
        stage.warnings.filter((text) => text === 'unawaited work failed after its incarnation ended').length;
      for (const [before, end] of [() => dozer.tell.crash(), () => stage.system.stop(dozer)].entries()) {
        dozer.tell.doze();
        expect(await dozer.ask.woken()).toBe(0);
        await end();
        await stage.until(() => failed() + down().length > before);
        expect(down()).toEqual([]);
      }
    });

    it('fails when an unawaited sleep is aborted with its ask, and its node keeps running', async () => {
      if (!stage.isThreaded) return;
      const spawn = () => stage.system.spawn(Dozer, undefined, { node: stage.here });
      const [asker, dozer] = [await spawn(), await spawn()];
      const ends = () => stage.events.filter(({ type }) => type === 'failed' || type === 'node-down');
      asker.tell.rouse(dozer);
      await stage.until(() => ends().length > 0);
      expect(ends().map((event) => (event.type === 'failed' ? `${event.actor}` : event.type))).toEqual([`${dozer}`]);
    });

    it('does not fail if that work fails after it has restarted or stopped', async () => {
      if (!stage.isThreaded) return;
      const { steward } = await start({ restart: 'permanent' });
      const failed = () =>
        stage.warnings.filter((text) => text === 'unawaited work failed after its incarnation ended').length;
      const restarted = () => stage.events.some(({ type }) => type === 'restarted');
      steward.tell.forgetAsk(500);
      steward.tell.forgetOwn();
      await stage.until(restarted);
      await stage.until(() => failed() === 1);
      steward.tell.forgetAsk(500);
      expect(await steward.ask.plain()).toBe('plain');
      await stage.system.stop(steward);
      await stage.until(() => failed() === 2);
      expect(stage.events.filter(({ type }) => type === 'node-down' || type === 'failed')).toHaveLength(1);
    });
  });

  it('that rejects many callers with one error object does not grow its stack without limit', async () => {
    const refuser = await stage.system.spawn(Refuser, undefined, { node: stage.here });
    const sender = await stage.system.spawn(Suitor, undefined, { node: stage.here });
    await sender.ask.sendMany({ refuser, count: 1_000 }, { timeout: 60_000 });
    expect(await refuser.ask.stackLength()).toBeLessThan(20_000);
  });
});
