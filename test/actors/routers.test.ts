import { createSystem } from 'troupe';
import { describe, expect, it } from 'vitest';
import { Member } from './fixtures/member.ts';
import { Worker } from './fixtures/worker.ts';
import { BRIEF, discard, onEveryHost, SILENT, type Stage } from './hosts.ts';

const members = (stage: Stage, count: number, options = {}) =>
  Promise.all(
    Array.from({ length: count }, (_, n) =>
      stage.system.spawn(Member, `m${n}`, { node: n % 2 === 0 ? stage.here : stage.there, ...options }),
    ),
  );

onEveryHost('routers', {}, (stage) => {
  describe('a router', () => {
    it('with round-robin uses each actor in turn', async () => {
      const router = stage.system.router(await members(stage, 3), 'round-robin');
      const ids: string[] = [];
      for (let n = 0; n < 6; n++) ids.push(await router.ask.id());
      expect(ids).toEqual(['m0', 'm1', 'm2', 'm0', 'm1', 'm2']);
    });

    it('with random uses all actors', async () => {
      const router = stage.system.router(await members(stage, 3), 'random');
      const ids = await Promise.all(Array.from({ length: 200 }, () => router.ask.id()));
      expect(new Set(ids)).toEqual(new Set(['m0', 'm1', 'm2']));
    });

    it('with smallest-mailbox avoids a busy actor', async () => {
      const [busy, idle] = await members(stage, 2, BRIEF);
      if (busy === undefined || idle === undefined) throw new Error('expected two members');
      busy.tell.slowly(60_000);
      for (let n = 0; n < 50; n++) busy.tell.handle('waiting');
      const router = stage.system.router([busy, idle], 'smallest-mailbox');
      const ask = () => router.ask.id(undefined, { timeout: 100 }).catch(() => 'nobody');
      // The depth of a remote mailbox is known only after its node has been asked.
      await stage.until(async () => (await Promise.all([ask(), ask(), ask()])).every((id) => id === 'm1'));
      for (let n = 0; n < 10; n++) expect(await router.ask.id()).toBe('m1');
      await discard(stage.system, busy);
    });

    it('with smallest-mailbox prefers an idle actor to one that is handling its only message', async () => {
      const all = await members(stage, 2);
      const router = stage.system.router(all, 'smallest-mailbox');
      const long = router.ask.slowly(60_000).catch(() => {});
      for (let n = 0; n < 6; n++) expect(await router.ask.id()).toBe('m1');
      for (const member of all) await stage.system.stop(member, { discard: true });
      await long;
    });

    it('with consistent-hash sends equal keys to the same actor from any node', async () => {
      const all = await members(stage, 4, { offer: `hashed-${stage.here}` });
      const routing = { by: 'consistent-hash', key: (item: string) => item } as const;
      const router = stage.system.router(all, routing);
      const keys = Array.from({ length: 100 }, (_, n) => `key-${n}`);
      const first = await Promise.all(keys.map((key) => router.ask.handle(key)));
      expect(await Promise.all(keys.map((key) => router.ask.handle(key)))).toEqual(first);
      expect(new Set(first).size).toBe(4);
      const reversed = stage.system.router([...all].reverse(), routing);
      expect(await Promise.all(keys.map((key) => reversed.ask.handle(key)))).toEqual(first);
    });

    it('with broadcast tells all actors, and resolves an ask with the first reply', async () => {
      const all = await members(stage, 3);
      const router = stage.system.router(all, 'broadcast');
      router.tell.handle('everybody');
      for (const member of all) await stage.until(async () => (await member.ask.handled()).length === 1);
      expect(['m0', 'm1', 'm2']).toContain(await router.ask.slowly(5));
      expect(() => router.stream.items()).toThrow(expect.objectContaining({ code: 'TROUPE_OPTION_INVALID' }));
    });

    it('with broadcast tells the other actors if one mailbox is full, and then throws', async () => {
      const all = await members(stage, 3, { mailbox: { capacity: 1 }, ...BRIEF });
      const full = all[0] as (typeof all)[0];
      full.tell.slowly(60_000);
      await stage.until(() => full.room().then(() => true));
      full.tell.handle('waiting');
      const router = stage.system.router(all, 'broadcast');
      if (stage.isThreaded) router.tell.handle('everybody');
      else
        expect(() => router.tell.handle('everybody')).toThrow(expect.objectContaining({ code: 'TROUPE_MAILBOX_FULL' }));
      for (const member of all.slice(1)) await stage.until(async () => (await member.ask.handled()).length === 1);
      await discard(stage.system, full);
    });

    it('with broadcast asks all actors, even if one has no such handler', async () => {
      const stranger = await stage.system.spawn(Worker, undefined, { node: stage.here });
      const [member] = await members(stage, 1);
      if (member === undefined) throw new Error('expected a member');
      const router = stage.system.router([member, stranger as never as typeof member], 'broadcast');
      expect(await router.ask.id()).toBe('m0');
      // The other asks are still awaited.
      await expect(router.ask.slowly(60_000, { timeout: 20 })).rejects.toMatchObject({ code: 'TROUPE_ASK_TIMEOUT' });
      await stage.system.stop(member);
    });

    it('with broadcast validates ask options as a ref does', async () => {
      const router = stage.system.router(await members(stage, 1), 'broadcast');
      for (const options of [5_000, null, { signal: new AbortController() }])
        await expect(router.ask.id(undefined, options as never)).rejects.toMatchObject({
          code: 'TROUPE_OPTION_INVALID',
        });
    });

    it('with broadcast rejects with the last error, so a calling actor whose ask times out fails with that error', async () => {
      const stranger = await stage.system.spawn(Worker, undefined, { node: stage.here });
      const asker = await stage.system.spawn(Member, 'asker', { node: stage.here });
      const all = [stranger as never, ...(await members(stage, 1))];
      await expect(asker.ask.askAll(all, { timeout: 1_000 })).rejects.toMatchObject({ code: 'TROUPE_ASK_TIMEOUT' });
      const failures = () => stage.events.filter((event) => event.type === 'failed');
      await stage.until(() => failures().length > 0);
      expect(failures()).toMatchObject([{ error: { data: { isInherited: true } } }]);
    });

    it('opens a stream on one of its actors', async () => {
      const router = stage.system.router(await members(stage, 1), 'round-robin');
      expect(await router.stream.items().next()).toEqual({ done: false, value: 'm0' });
    });

    it('tracks the actors registered for a definition or a key', async () => {
      const router = stage.system.router<{ id(): string }>('followed', 'round-robin');
      await expect(router.ask.id()).rejects.toMatchObject({ code: 'TROUPE_NO_ROUTEE' });
      expect(() => router.tell.id()).toThrow(expect.objectContaining({ code: 'TROUPE_NO_ROUTEE' }));
      const [first] = await members(stage, 2, { offer: 'followed' });
      await router.ready(2);
      expect(router.routees).toHaveLength(2);
      expect(new Set([await router.ask.id(), await router.ask.id()])).toEqual(new Set(['m0', 'm1']));
      if (first !== undefined) await stage.system.stop(first);
      await stage.until(() => router.routees.length === 1);
      expect([await router.ask.id(), await router.ask.id()]).toEqual(['m1', 'm1']);
      router.close();
      await members(stage, 1, { offer: 'followed' });
      expect(router.routees).toHaveLength(1);
    });

    it('over a list skips stopped actors until none is left', async () => {
      const [first, second] = await members(stage, 2);
      if (first === undefined || second === undefined) throw new Error('expected two members');
      const router = stage.system.router([first, second], 'round-robin');
      await stage.system.stop(second);
      await stage.until(() => router.routees.length === 1);
      for (let n = 0; n < 4; n++) expect(await router.ask.id()).toBe('m0');
      await stage.system.stop(first);
      await stage.until(() => router.routees.length === 0);
      expect(() => router.tell.id()).toThrow(expect.objectContaining({ code: 'TROUPE_NO_ROUTEE' }));
      await expect(router.ready()).rejects.toMatchObject({ code: 'TROUPE_NO_ROUTEE' });
      const late = stage.system.router([first, second], 'round-robin');
      await stage.until(() => late.routees.length === 0);
    });

    it('rejects pending ready() calls when it is closed or its system stops', async () => {
      const system = await createSystem({ nodes: stage.isThreaded ? 1 : 'inline', logger: SILENT });
      const [closed, open] = [system.router('nobody', 'random'), system.router('nobody', 'random')];
      const waiting = expect(closed.ready()).rejects.toMatchObject({ code: 'TROUPE_NO_ROUTEE' });
      closed.close();
      await waiting;
      await expect(closed.ready(2)).rejects.toMatchObject({ code: 'TROUPE_NO_ROUTEE', data: { count: 2, alive: 0 } });
      const ended = expect(open.ready()).rejects.toMatchObject({ code: 'TROUPE_STOPPED' });
      await system[Symbol.asyncDispose]();
      await ended;
      await expect(open.ready()).rejects.toMatchObject({ code: 'TROUPE_STOPPED' });
    });

    it('rejects an invalid count in ready()', async () => {
      const router = stage.system.router('nobody', 'random');
      for (const count of [{ timeout: 100 }, 0, Number.NaN])
        await expect(router.ready(count as number)).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
      router.close();
    });

    it('can be created by an actor', async () => {
      await members(stage, 2, { offer: 'own' });
      const member = await stage.system.spawn(Member, 'asker', { node: stage.there });
      expect(['m0', 'm1']).toContain(await member.ask.routeOne({ key: 'own', item: 'x' }));
    });

    it('rejects an unknown message kind and an unknown routing', async () => {
      const router = stage.system.router(await members(stage, 1), 'round-robin') as never as {
        tell: { fly(): void };
      };
      expect(() => router.tell.fly()).toThrow(expect.objectContaining({ code: 'TROUPE_UNKNOWN_HANDLER' }));
      expect(() => stage.system.router([], 'best' as never)).toThrow(
        expect.objectContaining({ code: 'TROUPE_OPTION_INVALID' }),
      );
    });
  });
});
