import { describe, expect, it } from 'vitest';
import { Relative, Watcher } from './fixtures/relative.ts';
import { Worker } from './fixtures/worker.ts';
import { onEveryHost } from './hosts.ts';

onEveryHost('links and monitors', {}, (stage) => {
  const watcher = (id = 'w') => stage.system.spawn(Watcher, { id, journal: stage.journal }, { node: stage.here });
  const relative = (id = 'r', options = {}) =>
    stage.system.spawn(Relative, id, { node: stage.there, restart: 'temporary', ...options });
  const isStopped = (ref: { ask: { id(): Promise<string> } }) =>
    ref.ask.id().then(
      () => false,
      ({ code }) => code === 'TROUPE_DEAD_REF',
    );

  it.each(['link', 'monitor'] as const)('no message overtakes a %s that was set before it', async (tie) => {
    const watching = await watcher();
    for (let round = 0; round < 200; round++) await watching.ask.tieAndCrash({ to: await relative(), tie });
    const heard = `w: ${tie === 'link' ? 'exit' : 'down'}, error r crashed`;
    expect(new Set(await stage.lines(200))).toEqual(new Set([heard]));
  });

  describe('a monitor', () => {
    it('is notified once, with the reason, when the target stops', async () => {
      const watching = await watcher();
      const [ends, crashes, isStoppedByOrder] = [await relative(), await relative(), await relative()];
      for (const target of [ends, crashes, isStoppedByOrder]) await watching.ask.monitor(target);
      ends.tell.end();
      expect(await stage.lines(1)).toEqual(['w: down, normal']);
      crashes.tell.crash();
      expect((await stage.lines(2))[1]).toBe('w: down, error r crashed');
      await stage.system.stop(isStoppedByOrder);
      expect((await stage.lines(3))[2]).toBe('w: down, shutdown');
    });

    it('is notified immediately if the target has already stopped', async () => {
      const watching = await watcher();
      const gone = await relative();
      await stage.system.stop(gone);
      await watching.ask.monitor(gone);
      expect(await stage.lines(1)).toEqual(['w: down, normal']);
    });

    it('is not notified of restarts', async () => {
      const watching = await watcher();
      const target = await relative('r', { restart: 'permanent' });
      await watching.ask.monitor(target);
      target.tell.crash();
      expect(await target.ask.id()).toBe('r');
      await stage.system.stop(target);
      expect(await stage.lines(1)).toEqual(['w: down, shutdown']);
    });

    it('that is set twice is notified once, and is removed by demonitor', async () => {
      const watching = await watcher();
      const [twice, never] = [await relative(), await relative()];
      for (let n = 0; n < 2; n++) await watching.ask.monitor(twice);
      await watching.ask.monitor(never);
      await watching.ask.demonitor(never);
      await watching.ask.id();
      await stage.system.stop(never);
      await stage.system.stop(twice);
      await stage.lines(1);
      await watching.ask.id();
      expect(await stage.journal.ask.lines()).toEqual(['w: down, shutdown']);
    });

    it('ends with the incarnation that set it', async () => {
      const watching = await watcher();
      const target = await relative();
      await watching.ask.monitor(target);
      watching.tell.crash();
      await watching.ask.id();
      await stage.system.stop(target);
      const other = await relative();
      await watching.ask.monitor(other);
      await stage.system.stop(other);
      expect(await stage.lines(1)).toEqual(['w: down, shutdown']);
    });

    it('without a down handler has no effect on its actor', async () => {
      const [one, other] = [await relative(), await relative()];
      await one.ask.monitor(other);
      await stage.system.stop(other);
      expect(await one.ask.id()).toBe('r');
    });

    it('is notified after queued messages', async () => {
      const watching = await watcher();
      const target = await relative();
      await watching.ask.monitor(target);
      const busy = new AbortController();
      const begun = stage.count('begun');
      watching.ask.busy(60_000, { signal: busy.signal }).catch(() => {});
      // Otherwise the signal might arrive before the actor is busy.
      await stage.until(() => stage.count('begun') > begun);
      watching.tell.note('the message');
      target.tell.end();
      await stage.until(() => stage.count('signals') === 1);
      busy.abort();
      expect(await stage.lines(2)).toEqual(['the message', 'w: down, normal']);
    });
  });

  describe('a link', () => {
    it('fails both actors when either fails', async () => {
      for (const fails of [0, 1] as const) {
        const pair = [await relative('a', { node: stage.here }), await relative('b')] as const;
        await pair[0].ask.link(pair[1]);
        await pair[1].ask.id();
        pair[fails].tell.crash();
        for (const one of pair) await stage.until(() => isStopped(one));
        // Each node reports its own events, so their order is not defined.
        const other = pair[1 - fails];
        const failure = () => stage.events.find((event) => event.type === 'failed' && event.actor === other);
        await stage.until(failure);
        expect(failure()).toMatchObject({
          in: 'link',
          error: { code: 'TROUPE_LINKED_EXIT', cause: { message: /crashed/ } },
        });
      }
    });

    it('stops both actors in order when one is told to stop, and aborts a waiting handler at the limit', async () => {
      const worker = await stage.system.spawn(Worker, stage.journal, { node: stage.here, shutdown: 200 });
      const other = await relative();
      await other.ask.link(worker as never);
      const answer = worker.ask.waitForAbort();
      await stage.lines(1);
      await stage.system.stop(other);
      await answer;
      expect(await stage.lines(2)).toEqual(['begun', 'aborted: TROUPE_STOPPED']);
      await expect(worker.ask.sum()).rejects.toMatchObject({ code: 'TROUPE_DEAD_REF' });
    });

    it("passes an orderly stop through an actor whose shutdown is 'kill' to its own links", async () => {
      const watching = await watcher();
      const [told, tied] = [await relative('told'), await relative('tied', { shutdown: 'kill' })];
      await tied.ask.link(told);
      await watching.ask.link(tied);
      await watching.ask.monitor(tied);
      await stage.system.stop(told);
      expect((await stage.lines(2)).toSorted()).toEqual(['w: down, shutdown', 'w: exit, shutdown']);
    });

    it('does not propagate a normal stop', async () => {
      const [a, b] = [await relative('a', { node: stage.here }), await relative('b')];
      await a.ask.link(b);
      b.tell.end();
      await stage.until(() => isStopped(b));
      expect(await a.ask.id()).toBe('a');
    });

    it('sends a signal for every kind of exit to an actor with an exit handler', async () => {
      const watching = await watcher();
      for (const [end, heard] of [
        ['crash', 'w: exit, error r crashed'],
        ['end', 'w: exit, normal'],
      ] as const) {
        const target = await relative();
        await watching.ask.link(target);
        target.tell[end]();
        expect((await stage.lines(1)).at(-1)).toBe(heard);
        await stage.journal.ask.clear();
      }
      expect(await watching.ask.id()).toBe('w');
    });

    it('ends with either incarnation, including on a restart', async () => {
      const watching = await watcher();
      const target = await relative('r', { restart: 'permanent' });
      await watching.ask.link(target);
      target.tell.crash();
      expect(await stage.lines(1)).toEqual(['w: exit, error r crashed']);
      await target.ask.id();
      target.tell.crash();
      await target.ask.id();
      await watching.ask.id();
      expect(await stage.journal.ask.lines()).toHaveLength(1);
    });

    it('is removed by unlink from either side', async () => {
      const watching = await watcher();
      const target = await relative();
      await target.ask.link(watching);
      await watching.ask.unlink(target);
      await target.ask.id();
      target.tell.crash();
      await stage.until(() => isStopped(target));
      await watching.ask.id();
      expect(await stage.journal.ask.lines()).toEqual([]);
    });

    it('to an actor that has already stopped reports it as killed', async () => {
      const watching = await watcher();
      const gone = await relative();
      await stage.system.stop(gone);
      await watching.ask.link(gone);
      expect((await stage.lines(1))[0]).toBe('w: exit, killed');
    });

    it('to the actor itself has no effect', async () => {
      const watching = await watcher();
      await watching.ask.link(watching);
      expect(await watching.ask.id()).toBe('w');
    });
  });
});
