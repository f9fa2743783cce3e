import { createSystem, type DeadLetter, move, share } from 'troupe';
import { describe, expect, it } from 'vitest';
import { until } from '../until.ts';
import { Journal } from './fixtures/journal.ts';
import { Streamer } from './fixtures/streamer.ts';
import { Caller, Worker } from './fixtures/worker.ts';
import { BRIEF, discard, onEveryHost, SILENT } from './hosts.ts';

onEveryHost('dead letters', {}, (stage) => {
  const letters = () => stage.system.deadLetters;

  describe('a dead letter', () => {
    it('has its target, kind, payload, sender, time and reason', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: 'main' });
      const caller = await stage.system.spawn(Caller, undefined, { node: 'main' });
      await stage.system.stop(worker);
      caller.tell.tellOne({ to: worker, item: { n: 1 } });
      await stage.until(() => letters().list().at(-1)?.target === worker);
      const letter = letters().list().at(-1);
      expect(letter).toMatchObject({ kind: 'put', payload: { n: 1 }, reason: 'stopped', sender: caller });
      expect(Math.abs(Date.now() - (letter?.at ?? 0))).toBeLessThan(60_000);
    });

    it('is passed to subscribers until they unsubscribe, even if one throws', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: 'main' });
      await stage.system.stop(worker);
      const heard: DeadLetter[] = [];
      const ends = [
        letters().subscribe(() => {
          throw new Error('listener');
        }),
        letters().subscribe((letter) => heard.push(letter)),
      ];
      worker.tell.add(1);
      for (const end of ends) end();
      worker.tell.add(2);
      expect(heard.map(({ payload }) => payload)).toEqual([1]);
    });

    it('caused by a listener is passed to all listeners after the current one, up to a limit', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: 'main' });
      await stage.system.stop(worker);
      const heard: string[] = [];
      let last = 2;
      const ends = [
        letters().subscribe(({ payload }) => {
          heard.push(`first ${payload}`);
          if ((payload as number) < last) worker.tell.add((payload as number) + 1);
        }),
        letters().subscribe(({ payload }) => heard.push(`second ${payload}`)),
      ];
      worker.tell.add(0);
      expect(heard).toEqual([0, 1, 2].flatMap((n) => [`first ${n}`, `second ${n}`]));
      await new Promise(setImmediate);
      last = Number.POSITIVE_INFINITY;
      worker.tell.add(0);
      expect(heard.at(-1)).toBe('second 1000');
      // All of them are listed, and later letters reach the listeners as usual.
      expect(letters().list().at(-1)?.payload).toBe(1_001);
      worker.tell.add(-1);
      expect(heard.at(-1)).toBe('second -1');
      for (const end of ends) end();
    });

    it('is counted by its reason', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      await stage.system.stop(worker);
      const [all, stopped] = [stage.count('deadLetters'), stage.count('deadStopped')];
      for (let n = 0; n < 10; n++) worker.tell.add(n);
      await stage.until(() => stage.count('deadStopped') === stopped + 10);
      expect(stage.count('deadLetters')).toBe(all + 10);
    });

    it('is listed while it is among the newest thousand', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: 'main' });
      await stage.system.stop(worker);
      for (let n = 0; n < 1_100; n++) worker.tell.add(n);
      const listed = letters()
        .list()
        .filter(({ node }) => node === 'main');
      expect(listed.map(({ payload }) => payload)).toEqual(Array.from({ length: 1_000 }, (_, n) => n + 100));
    });
  });

  describe('replaying', () => {
    it('resends a shared payload that cannot be copied', async () => {
      const gone = await stage.system.spawn(Worker, undefined, { node: 'main' });
      const next = await stage.system.spawn(Worker, undefined, { node: 'main' });
      const item = { n: 5, later: () => 6 };
      await stage.system.stop(gone);
      gone.tell.put(share(item));
      const before = stage.count('deadOverflow');
      expect(letters().replay(({ payload }) => payload === item, next)).toBe(1);
      expect(stage.count('deadOverflow')).toBe(before);
    });

    it.runIf(stage.isThreaded)(
      'a shared payload that cannot be sent to another node lists it as malformed',
      async () => {
        const gone = await stage.system.spawn(Worker, undefined, { node: 'main' });
        const next = await stage.system.spawn(Worker, undefined, { node: stage.there });
        const item = { later: () => 6 };
        await stage.system.stop(gone);
        gone.tell.put(share(item));
        letters().replay(({ payload }) => payload === item, next);
        expect(letters().list().at(-1)).toMatchObject({ payload: item, reason: 'malformed' });
      },
    );

    it('sends the selected letters to another actor and removes them from the list', async () => {
      letters().replay();
      const [old, next] = [
        await stage.system.spawn(Worker, undefined, { node: 'main' }),
        await stage.system.spawn(Worker, undefined, { node: stage.there }),
      ];
      await stage.system.stop(old);
      for (const item of ['a', 'b', 'c']) old.tell.put(item);
      expect(letters().replay(({ payload }) => payload !== 'b', next)).toBeGreaterThanOrEqual(2);
      expect(await next.ask.items()).toEqual(['a', 'c']);
      expect(
        letters()
          .list()
          .filter(({ target }) => target === old)
          .map(({ payload }) => payload),
      ).toEqual(['b']);
    });

    it('to an actor without a matching handler leaves the letters in the list', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: 'main' });
      await stage.system.stop(worker);
      worker.tell.put('x');
      const mine = ({ target }: DeadLetter) => target === worker;
      expect(letters().replay(mine, await stage.system.spawn(Streamer, undefined, { node: stage.there }))).toBe(0);
      expect(letters().list().filter(mine)).toMatchObject([{ kind: 'put', payload: 'x' }]);
      expect(letters().replay(mine)).toBe(1);
    });

    it('to an actor that is still stopped produces new dead letters', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: 'main' });
      await stage.system.stop(worker);
      worker.tell.put('x');
      const mine = ({ target }: DeadLetter) => target === worker;
      expect(letters().replay(mine)).toBe(1);
      expect(letters().list().filter(mine)).toHaveLength(1);
    });
  });

  describe('on any node', () => {
    it('a dead letter is listed, with its node and sender, by the time the stop that caused it resolves', async () => {
      const worker = await stage.system.spawn(Worker, stage.journal, { node: stage.there, ...BRIEF });
      const caller = await stage.system.spawn(Caller, undefined, { node: stage.here });
      worker.tell.waitForAbort();
      await stage.lines(1);
      // Messages that earlier tests left unhandled are counted too.
      const waiting = () => stage.count('enqueued') - stage.count('begun');
      const before = waiting();
      for (let n = 0; n < 3; n++) await caller.ask.tellOne({ to: worker, item: { n } });
      await stage.until(() => waiting() - before >= 3);
      await discard(stage.system, worker);
      expect(letters().list().slice(-3)).toMatchObject(
        [0, 1, 2].map((n) => ({ kind: 'put', payload: { n }, reason: 'stopped', node: stage.there })),
      );
      const letter = letters().list().at(-1);
      expect(letter?.target).toBe(worker);
      expect(letter?.sender).toBe(caller);
    });

    it('a dead letter is passed to subscribers and can be replayed', async () => {
      const [old, next] = [
        await stage.system.spawn(Worker, undefined, { node: stage.there }),
        await stage.system.spawn(Worker, undefined, { node: stage.here }),
      ];
      await stage.system.stop(old);
      const heard: DeadLetter[] = [];
      const end = letters().subscribe((letter) => heard.push(letter));
      const caller = await stage.system.spawn(Caller, undefined, { node: stage.there });
      caller.tell.tellMany({ to: old, count: 5 });
      await stage.until(() => heard.length === 5);
      end();
      expect(heard.map(({ payload }) => payload)).toEqual([0, 1, 2, 3, 4]);
      expect(letters().replay(({ target }) => target === old, next)).toBe(5);
      expect(await next.ask.items()).toEqual([0, 1, 2, 3, 4]);
      expect(
        letters()
          .list()
          .filter(({ target }) => target === old),
      ).toEqual([]);
    });

    it('the newest thousand are kept, and the others are counted', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      const caller = await stage.system.spawn(Caller, undefined, { node: stage.there });
      await stage.system.stop(worker);
      const before = letters().counts.stopped ?? 0;
      caller.tell.tellMany({ to: worker, count: 5_000 });
      await stage.until(() => (letters().counts.stopped ?? 0) === before + 5_000);
      await stage.until(() => letters().list().at(-1)?.payload === 4_999);
      const listed = letters()
        .list()
        .filter(({ node }) => node === stage.there);
      expect(listed.map(({ payload }) => payload)).toEqual(Array.from({ length: 1_000 }, (_, n) => n + 4_000));
      expect(letters().unlisted).toBeLessThanOrEqual(stage.isThreaded ? 4_000 : 0);
    });

    it('a letter whose payload cannot leave its thread is only counted, and the others are listed', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      const caller = await stage.system.spawn(Caller, undefined, { node: stage.there });
      await stage.system.stop(worker);
      const before = letters().unlisted;
      caller.tell.tellShared({ to: worker, text: 'after' });
      await stage.until(() => letters().list().at(-1)?.payload === 'after');
      expect(letters().unlisted - before).toBe(stage.isThreaded ? 1 : 0);
    });
  });

  it('the messages that a stopping actor cannot handle in time become dead letters', async () => {
    const worker = await stage.system.spawn(Worker, stage.journal, { node: stage.there, ...BRIEF });
    const before = stage.count('deadStopped');
    worker.tell.waitForAbort();
    await stage.lines(1);
    const enqueued = stage.count('enqueued');
    for (let n = 0; n < 500; n++) worker.tell.put(n);
    await stage.until(() => stage.count('enqueued') - enqueued >= 500);
    await discard(stage.system, worker);
    expect(stage.count('deadStopped') - before).toBe(500);
  });
});

onEveryHost('large dead letters', {}, (stage) => {
  it('are kept up to a total size, newest first, and the rest are counted', async () => {
    const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
    await stage.system.stop(worker);
    const stopped = stage.count('deadStopped');
    // Each is estimated at about 2 MiB, and the list holds 64 MiB.
    const large = 40;
    for (let n = 0; n < large; n++) worker.tell.put(`${n}${'x'.repeat(2 ** 20)}`);
    await stage.until(() => stage.count('deadStopped') === stopped + large);
    const listed = () => stage.system.deadLetters.list().filter(({ target }) => target === worker);
    await stage.until(() => `${listed().at(-1)?.payload}`.startsWith(`${large - 1}x`));
    expect(listed().length).toBeLessThanOrEqual(32);
    expect(listed().length).toBeGreaterThan(1);
    // Evicted letters are not replayed.
    stage.system.deadLetters.replay(
      ({ target }) => target === worker,
      await stage.system.spawn(Worker, undefined, { node: 'main' }),
    );
    expect(listed()).toEqual([]);
  });
});

it('a tell to a node that is down is still validated and copied, so it is replayed as it was sent', async () => {
  await using system = await createSystem({ nodes: [{ name: 'n1', restarts: 0 }], logger: SILENT });
  const gone = await system.spawn(Worker, undefined, { node: 'n1' });
  const next = await system.spawn(Worker, undefined, { node: 'main' });
  await system.kill('n1');
  for (const item = { n: 0 }; item.n < 2; item.n++) gone.tell.put(item);
  const buffer = new ArrayBuffer(8);
  gone.tell.put(move(buffer));
  expect(system.deadLetters.replay(undefined, next)).toBe(3);
  expect(await next.ask.items()).toEqual([{ n: 0 }, { n: 1 }, new ArrayBuffer(8)]);
  expect(() => gone.tell.put((() => {}) as never)).toThrow(expect.objectContaining({ code: 'TROUPE_VALUE_REFUSED' }));
});

it.each(['none', 'unbegun'] as const)(
  'a dead letter to a permanently down node has its sender, with redeliver: %s',
  async (redeliver) => {
    await using system = await createSystem({
      nodes: [{ name: 'n1', restarts: 0, redeliver }, 'n2'],
      logger: SILENT,
    });
    const journal = await system.spawn(Journal, undefined, { node: 'main' });
    const gone = await system.spawn(Worker, journal, { node: 'n1' });
    const caller = await system.spawn(Caller, undefined, { node: 'n2' });
    const letters = () =>
      system.deadLetters.list().map(({ payload, reason, sender }) => [payload, reason, `${sender}`]);
    const expected = [['after', 'node-down', `${caller}`]];
    if (redeliver === 'unbegun') {
      gone.tell.waitForAbort();
      await until(async () => (await journal.ask.lines()).length === 1);
      await caller.ask.tellOne({ to: gone, item: 'before' });
      expected.unshift(['before', 'node-down', `${caller}`]);
    }
    await system.kill('n1');
    await expect(caller.ask.askSum(gone)).rejects.toMatchObject({ code: 'TROUPE_NODE_DOWN' });
    await caller.ask.tellOne({ to: gone, item: 'after' });
    await until(() => letters().length === expected.length);
    expect(letters()).toEqual(expected);
  },
);
