/** What an actor has left running, and what it does after its last answer. */
import { describe, expect, it } from 'vitest';
import { Journal } from './fixtures/journal.ts';
import { Court, Dozer, Hasty, Pacer, REFUSED, Rebuffed, Refuser, Steward, Suitor, Waiter } from './fixtures/steward.ts';
import { Streamer } from './fixtures/streamer.ts';
import { Worker } from './fixtures/worker.ts';
import { onEveryHost } from './hosts.ts';

/** Milliseconds within which a handler has begun, though the machine holds up its thread: an ask that is over before is not handled. */
const IN_TIME = 1_500;

onEveryHost('an actor', { supervision: { intensity: 1_000 } }, (stage) => {
  const start = async (options: object = {}) => {
    const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
    const { journal, here: node } = stage;
    const steward = await stage.system.spawn(Steward, { worker, journal }, { node, ...options });
    return { worker, steward };
  };
  /** Stewards of other tests may still write to that of the stage. */
  const ownJournal = () => stage.system.spawn(Journal, undefined, { node: 'main' });

  it('that is stopped may ask in its last hook, though the ask that it answered last is long due', async () => {
    const { worker, steward } = await start();
    expect(await steward.ask.plain(undefined, { timeout: IN_TIME })).toBe('plain');
    await new Promise((resolve) => setTimeout(resolve, IN_TIME + 50));
    await stage.system.stop(steward);
    expect(await worker.ask.sum()).toBe(100);
  });

  it('may still ask, to clean up, once nobody waits any more for what it is to answer', async () => {
    const { worker, steward } = await start();
    await expect(steward.ask.hold(60_000, { timeout: IN_TIME })).rejects.toMatchObject({ code: 'TROUPE_ASK_TIMEOUT' });
    await stage.until(async () => (await worker.ask.sum()) === 1);
  });

  it('is not taken for who asks, where what an earlier handler has left running does so while another awaits', async () => {
    const { steward } = await start();
    steward.tell.hold(200);
    expect(await stage.lines(1)).toEqual(['plain']);
  });

  it('whose mailbox’s key throws fails as little as who sends', async () => {
    const { worker, steward } = await start();
    steward.tell.hold(100);
    for (let n = 0; n < 4; n++) await steward.ask.price({ of: null as never }).catch(() => {});
    await stage.until(async () => (await worker.ask.sum()) === 1);
    expect(await steward.ask.plain()).toBe('plain');
    expect(stage.events.filter(({ type }) => type === 'failed')).toEqual([]);
  });

  it('sleeps on in what it has left running, where an ask that it answers meanwhile is cancelled', async () => {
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

  it('whose start is refused fails, and does not serve half started', async () => {
    const refuser = await stage.system.spawn(Refuser, undefined, { node: stage.there });
    const rebuffed = await stage.system.spawn(Rebuffed, refuser, { node: stage.here, restart: 'temporary' });
    await expect(rebuffed.ask.plain()).rejects.toThrow();
    await stage.until(() => stage.events.some(({ type }) => type === 'failed'));
    expect(stage.events).toContainEqual(
      expect.objectContaining({ in: 'hooks.started', error: expect.objectContaining({ code: 'TROUPE_REFUSED' }) }),
    );
  });

  describe('that does not await what it begins', () => {
    it('is started again outside of that: what its new init sets going is heard', async () => {
      // On the program's own thread Node ends the program.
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

    it('fails for that, and not its node with all others', async () => {
      // On the program's own thread Node ends the program.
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

    it('fails for what it is refused at once, also where its handler is no async function', async () => {
      if (!stage.isThreaded) return;
      const { steward } = await start({ restart: 'permanent' });
      const told = () => stage.events.filter(({ type }) => type === 'failed' || type === 'node-down');
      for (const [before, what] of (Object.keys(REFUSED) as (keyof typeof REFUSED)[]).entries()) {
        steward.tell.forgetRefused(what);
        await stage.until(() => told().length > before);
        expect({ what, ...told().at(-1) }).toMatchObject({ what, type: 'failed', in: 'what it did not await' });
      }
    });

    it('fails for that alone, also where others were refused with the very same error', async () => {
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

    it('fails for an ask that times out, and not the actor whose wait has ended with it', async () => {
      if (!stage.isThreaded) return;
      const spawn = () => stage.system.spawn(Waiter, undefined, { node: stage.here });
      const [forgetful, other] = [await spawn(), await spawn()];
      const failed = () => stage.events.flatMap((event) => (event.type === 'failed' ? [`${event.actor}`] : []));
      forgetful.tell.forget(other);
      await stage.until(() => failed().length > 0);
      expect(failed()).toEqual([`${forgetful}`]);
    });

    it('fails for what its init has asked, and neither its node nor who has spawned it does', async () => {
      if (!stage.isThreaded) return;
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      const hasty = await stage.system.spawn(Hasty, worker, { node: stage.here, restart: 'temporary' });
      await stage.until(() => stage.events.some(({ type }) => type === 'failed'));
      expect(stage.events).toContainEqual(expect.objectContaining({ type: 'failed', actor: hasty }));
      expect(stage.events.filter(({ type }) => type === 'node-down')).toEqual([]);
    });

    it('may stop while it reads a stream so, and its node goes on', async () => {
      if (!stage.isThreaded) return;
      const streamer = await stage.system.spawn(Streamer, undefined, { node: stage.there });
      const { steward } = await start();
      steward.tell.forgetStream(streamer);
      expect(await steward.ask.plain()).toBe('plain');
      await stage.system.stop(steward);
      await stage.until(() => stage.warnings.includes('what an ended incarnation had left running failed'));
      expect(stage.events.filter(({ type }) => type === 'node-down')).toEqual([]);
    });

    it('may stop, or fail, while it sleeps so, and its node goes on', async () => {
      if (!stage.isThreaded) return;
      const dozer = await stage.system.spawn(Dozer, undefined, { node: stage.here });
      const down = () => stage.events.filter(({ type }) => type === 'node-down');
      const failed = () =>
        stage.warnings.filter((text) => text === 'what an ended incarnation had left running failed').length;
      for (const [before, end] of [() => dozer.tell.crash(), () => stage.system.stop(dozer)].entries()) {
        dozer.tell.doze();
        expect(await dozer.ask.woken()).toBe(0);
        await end();
        await stage.until(() => failed() + down().length > before);
        expect(down()).toEqual([]);
      }
    });

    it('fails for such a sleep that ends with the ask that it answers, and its node goes on', async () => {
      if (!stage.isThreaded) return;
      const spawn = () => stage.system.spawn(Dozer, undefined, { node: stage.here });
      const [asker, dozer] = [await spawn(), await spawn()];
      const ends = () => stage.events.filter(({ type }) => type === 'failed' || type === 'node-down');
      asker.tell.rouse(dozer);
      await stage.until(() => ends().length > 0);
      expect(ends().map((event) => (event.type === 'failed' ? `${event.actor}` : event.type))).toEqual([`${dozer}`]);
    });

    it('may have been started again, or have stopped, when that fails: then nobody does', async () => {
      if (!stage.isThreaded) return;
      const { steward } = await start({ restart: 'permanent' });
      const failed = () =>
        stage.warnings.filter((text) => text === 'what an ended incarnation had left running failed').length;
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

  it('that refuses many with one error does not have its stack grow with each who asks', async () => {
    const refuser = await stage.system.spawn(Refuser, undefined, { node: stage.here });
    const sender = await stage.system.spawn(Suitor, undefined, { node: stage.here });
    await sender.ask.sendMany({ refuser, count: 1_000 }, { timeout: 60_000 });
    expect(await refuser.ask.stackLength()).toBeLessThan(20_000);
  });
});
