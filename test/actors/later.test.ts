/** `ctx.later` on every host, and compared with plain promises over random runs. */

import { RandomChooser } from 'troupe/sim';
import { testSystem } from 'troupe/testkit';
import { describe, expect, it } from 'vitest';
import { repetitions } from '../repetitions.ts';
import { delays, simulateActors } from '../simulate.ts';
import { callbacks, Deferrer, type Load, work } from './fixtures/deferrer.ts';
import { onEveryHost } from './hosts.ts';

const LOST = { code: 'TROUPE_ASK_LOST' };

onEveryHost('ctx.later', { askTimeout: 60_000 }, (stage) => {
  const spawn = () => stage.system.spawn(Deferrer, undefined, { node: stage.there });

  it('leaves the actor free, and counts the pending replies', async () => {
    const actor = await spawn();
    const [a, b] = [actor.ask.wait('a'), actor.ask.wait('b')];
    expect(await actor.ask.log()).toEqual([]);
    expect(stage.count('pendingReplies')).toBe(2);
    actor.tell.open('b');
    expect(await b).toBe(1);
    actor.tell.open('a');
    expect(await a).toBe(2);
    expect(stage.count('pendingReplies')).toBe(0);
  });

  it('can be returned by an async handler and by its done', async () => {
    const actor = await spawn();
    expect([await actor.ask.twice(), await actor.ask.log()]).toEqual([2, ['first', 'second']]);
  });

  it('can ask its own actor, even if that is paused at its capacity', async () => {
    const actor = await stage.system.spawn(Deferrer, undefined, { node: stage.there, mailbox: { capacity: 1 } });
    expect(await actor.ask.askSelf()).toEqual([]);
  });

  it('reports a cycle that leads through the work', async () => {
    const [caller, actor] = [await stage.system.spawn(Deferrer, undefined, { node: stage.here }), await spawn()];
    const cycle = caller.ask.await({ to: actor, payload: { to: caller, payload: undefined } });
    await expect(cycle).rejects.toMatchObject({ code: 'TROUPE_ASK_DEADLOCK' });
  });

  it('can open a stream', async () => {
    expect(await Array.fromAsync((await spawn()).stream.count(3))).toEqual([1, 2, 3]);
  });

  it('rejects a result that cannot be sent, and keeps the state', async () => {
    const actor = await spawn();
    await actor.ask.twice();
    await expect(actor.ask.unsendable()).rejects.toMatchObject({ code: 'TROUPE_VALUE_REFUSED' });
    expect(await actor.ask.log()).toHaveLength(2);
  });

  it('rejects its asks and reports its tells when the actor fails', async () => {
    const actor = await spawn();
    actor.tell.wait('c');
    const lost = expect(actor.ask.wait('c')).rejects.toMatchObject(LOST);
    actor.tell.crash();
    await lost;
    await actor.ask.open('c');
    expect(await actor.ask.log()).toEqual([]);
    expect(stage.count('pendingReplies')).toBe(0);
    await stage.until(() => stage.warnings.some((text) => text?.includes('ctx.later')));
  });
});

const load = (id: number, takes: number): Load => ({
  id,
  takes,
  key: undefined,
  fails: false,
  hasDone: true,
  onFailure: 'none',
});

describe('with work in progress', () => {
  it('a crash during done uses one attempt of a redelivered tell', () =>
    simulateActors({ nodes: 1, options: { redeliver: 'begun' } }, async (system, world) => {
      const actor = await system.spawn(Deferrer);
      actor.tell.slowDone(1_000);
      await world.sleep(500);
      world.crash('n1');
      await world.sleep(5_000);
      expect(await actor.ask.log()).toEqual(['done']);
    }));

  it('a drain waits for it, and for its done', () =>
    simulateActors({ nodes: 1 }, async (system) => {
      const actor = await system.spawn(Deferrer);
      actor.tell.load(load(1, 500));
      const last = actor.ask.load(load(2, 1_000));
      const [reply, { isComplete }] = await Promise.all([last, system.drain()]);
      expect([reply, isComplete]).toEqual(['2', true]);
    }));

  it('a snapshot with whenIdle waits for it, and can be restored', async () => {
    await using system = testSystem();
    const actor = await system.spawn(Deferrer, undefined, { name: 'actor' });
    actor.tell.load(load(1, 500));
    await system.settle();
    const taking = system.snapshot({ whenIdle: true });
    await system.advance(2_000);
    await using second = testSystem();
    await second.restore(await taking);
    expect(await (await second.whereis<typeof actor>('actor'))?.ask.log()).toEqual(['1: value 1']);
  });

  it.each([
    { redeliver: 'none', log: [], lost: 2 },
    { redeliver: 'begun', log: ['1: value 1', '2: value 2'], lost: 0 },
  ] as const)(
    'the exit of its node accounts for every tell, with redeliver: $redeliver',
    async ({ redeliver, log, lost }) =>
      void (await simulateActors({ nodes: 1, options: { redeliver } }, async (system, world) => {
        const actor = await system.spawn(Deferrer);
        actor.tell.load(load(1, 500));
        actor.tell.load(load(2, 600));
        await world.sleep(100);
        await system.kill('n1');
        await system.whenUp('n1');
        await world.sleep(2_000);
        expect(await actor.ask.log()).toEqual(log);
        expect(
          system
            .counters()
            .values()
            .reduce((sum, { deadLostWithNode }) => sum + deadLostWithNode, 0),
        ).toBe(lost);
      })),
  );
});

type Sleep = (delay: number) => Promise<unknown>;

/** What `ctx.later` stands for: an object whose async method shares loads by key, and that is replaced when it fails. */
class PlainDeferrer {
  readonly log: string[] = [];
  readonly ended = Promise.withResolvers<never>();
  readonly #flights = new Map<unknown, { result: Promise<string>; callers: number; abort: () => void }>();

  load(load: Load, sleep: Sleep, left: Promise<never>): Promise<string> {
    const key = load.key ?? load;
    const flight = this.#flights.getOrInsertComputed(key, () => {
      const aborted = Promise.withResolvers<never>();
      return {
        result: work(load, (delay) => Promise.race([sleep(delay), aborted.promise])),
        callers: 0,
        abort: aborted.reject,
      };
    });
    const forget = () => this.#flights.get(key) === flight && this.#flights.delete(key);
    flight.result.then(forget, forget);
    flight.callers++;
    left.catch(() => --flight.callers === 0 && forget() && flight.abort());
    const { done, failed } = callbacks(this.log, load);
    return Promise.race([flight.result.then(done, failed), left, this.ended.promise]);
  }
}

const STEP = 1_000;
const STEPS = 30;

describe.each(['main', 'n1'])('an actor on %s', (node) => {
  it.each(Array.from({ length: repetitions(40) }, (_, seed) => seed))(
    'answers as plain promises do (seed %i)',
    async (seed) =>
      void (await simulateActors(
        {
          seed,
          nodes: 1,
          livenessTicks: 100 * STEP,
          faults: delays(2),
          options: { askTimeout: 60_000, supervision: { intensity: 100 } },
        },
        async (system, { sleep }) => {
          const chooser = new RandomChooser(seed);
          const pick = <const T>(...options: T[]): T => options[chooser.choose('pick', options.length)] as T;
          const actor = await system.spawn(Deferrer, undefined, { node });
          let plain = new PlainDeferrer();
          const [got, expected]: [Promise<unknown>[], Promise<unknown>[]] = [[], []];
          const outcome = (answer: Promise<unknown>) => answer.catch((error) => error.code ?? error.message);
          for (let id = 0; id < STEPS; id++, await sleep(STEP)) {
            got.push(actor.ask.log());
            expected.push(Promise.resolve([...plain.log]));
            if (chooser.choose('crash', 12) === 0) {
              actor.tell.crash();
              plain.ended.promise.catch(() => {});
              plain.ended.reject(LOST);
              plain = new PlainDeferrer();
              continue;
            }
            // Each event has a time of its own, so no race decides an outcome.
            const takes = pick(0, 1, 3, 6) * STEP + 15 * (id + 1);
            const timeout = pick(0, 1, 3) * STEP + STEP / 2 + 15 * (id + 1);
            const each: Load = {
              id,
              takes,
              key: pick(undefined, 'a', 'a', 'b'),
              fails: pick(false, false, true),
              hasDone: pick(true, true, false),
              onFailure: pick('none', 'recover', 'rethrow'),
            };
            const how = pick('tell', 'ask', 'TROUPE_ASK_TIMEOUT', 'TROUPE_ASK_CANCELLED');
            const [left, controller] = [Promise.withResolvers<never>(), new AbortController()];
            if (how.startsWith('TROUPE_')) void sleep(timeout).then(() => left.reject({ code: how }));
            if (how === 'TROUPE_ASK_CANCELLED') void sleep(timeout).then(() => controller.abort());
            const answer = outcome(plain.load(each, sleep, left.promise));
            if (how === 'tell') actor.tell.load(each);
            else {
              got.push(
                outcome(
                  actor.ask.load(each, how === 'TROUPE_ASK_TIMEOUT' ? { timeout } : { signal: controller.signal }),
                ),
              );
              expected.push(answer);
            }
          }
          await sleep(8 * STEP);
          expect(await Promise.all(got)).toEqual(await Promise.all(expected));
          expect(await actor.ask.log()).toEqual(plain.log);
          expect(system.counters().get(node)).toMatchObject({ pendingReplies: 0, signals: 0 });
        },
      )),
  );
});
