/** Which errors of other actors a handler may let escape, without losing its state. */

import type { RefOf, SpawnOptions, System } from 'troupe';
import { describe, expect, it } from 'vitest';
import { delays, simulateActors } from '../simulate.ts';
import { type Fault, Middle, Source, Tolerant } from './fixtures/deferrer.ts';
import { onEveryHost } from './hosts.ts';

type MiddleRef = RefOf<typeof Middle>;

const EXPECTED: readonly Fault[] = ['listed', 'primitive', 'refusal'];
const BUGS: readonly Fault[] = ['bug', 'primitive bug'];
const PATHS = ['ask', 'askLater', 'chain', 'route', 'read', 'relay'] as const;

const call = (middle: MiddleRef, path: (typeof PATHS)[number], to: RefOf<typeof Source>, fault: Fault) =>
  path === 'relay' ? Array.fromAsync(middle.stream.relay({ to, fault })) : middle.ask[path]({ to, fault });

/** Makes a call that must fail, and returns whether the actor has kept its state. */
async function survives(middle: MiddleRef, fail: () => Promise<unknown>): Promise<boolean> {
  const before = await middle.ask.count();
  await expect(fail()).rejects.toBeDefined();
  return (await middle.ask.count()) === before + 1;
}

onEveryHost('passing on an error', { supervision: { intensity: 1_000 }, askTimeout: 60_000 }, (stage) => {
  const middle = () => stage.system.spawn(Middle, undefined, { node: stage.here });
  const source = () => stage.system.spawn(Source, undefined, { node: stage.there });

  describe.each(PATHS)('through %s', (path) => {
    it.each([...EXPECTED, ...BUGS])(
      'of an unrelated actor keeps the state only if it was expected: %s',
      async (fault) => {
        const [caller, to] = [await middle(), await source()];
        expect(await survives(caller, () => call(caller, path, to, fault))).toBe(EXPECTED.includes(fault));
      },
    );

    it.each(BUGS)('of a child keeps the state, also if the child is not restarted: %s', async (fault) => {
      for (const restart of ['transient', 'temporary'] as const) {
        const parent = await middle();
        const child = await parent.ask.spawn({ node: stage.there, restart });
        expect(await survives(parent, () => call(parent, path, child, fault)), restart).toBe(true);
      }
    });
  });

  it('leaves an expected error expected for the next caller', async () => {
    const [first, by, to] = [await middle(), await stage.system.spawn(Middle), await source()];
    expect(await survives(first, () => first.ask.through({ by, to, fault: 'listed' }))).toBe(true);
  });

  it("leaves a child's crash an unknown outcome for the parent's caller", async () => {
    const [first, by] = [await middle(), await stage.system.spawn(Middle)];
    const to = await by.ask.spawn({});
    expect(await survives(first, () => first.ask.through({ by, to, fault: 'bug' }))).toBe(false);
  });

  it('leaves a timeout an unknown outcome, even if the asked actor expected it', async () => {
    const [first, by, to] = [await middle(), await stage.system.spawn(Tolerant), await source()];
    expect(await survives(first, () => first.ask.through({ by, to, fault: 'bug' }))).toBe(false);
  });

  it('covers any error that a child throws, but not an ask to a child that has stopped', async () => {
    const parent = await middle();
    const to = await parent.ask.spawn({ node: stage.there, restart: 'temporary' });
    expect(await survives(parent, () => parent.ask.misuse(to))).toBe(true);
    await stage.until(() =>
      to.ask.ping().then(
        () => false,
        ({ code }) => code === 'TROUPE_DEAD_REF',
      ),
    );
    expect(await survives(parent, () => parent.ask.ask({ to, fault: 'listed' }))).toBe(false);
  });

  it('does not cover a new error, or a constant that another actor expected earlier', async () => {
    const [caller, to] = [await middle(), await stage.system.spawn(Source, undefined, { node: stage.here })];
    expect(await survives(caller, () => caller.ask.wrap({ to, fault: 'listed' }))).toBe(false);
    await expect(to.ask.constant()).rejects.toThrow('constant');
    expect(await survives(caller, () => caller.ask.constant())).toBe(false);
  });
});

describe.each(['n1', 'n2'])('a handler on n1 that waits for an actor on %s', (node) => {
  const setup = { nodes: 2, faults: delays(3) };
  const spawnBoth = async (system: System) =>
    [await system.spawn(Middle, undefined, { node: 'n1' }), await system.spawn(Source, undefined, { node })] as const;

  it.each(['hang', 'hangWithSignal'] as const)(
    'restarts whenever its caller gives up, which never exceeds the restart limit: %s',
    async (kind) =>
      void (await simulateActors(setup, async (system, world) => {
        const [middle, to] = await spawnBoth(system);
        for (let round = 0; round < 15; round++) {
          const controller = new AbortController();
          void world.sleep(50).then(() => controller.abort());
          const options = round % 2 === 0 ? { timeout: 50 } : { signal: controller.signal };
          expect(await survives(middle, () => middle.ask[kind](to, options))).toBe(false);
        }
      })),
  );

  it('does not fail the actor that it waited for, whose signal aborts', () =>
    simulateActors(setup, async (system, world) => {
      const [middle, to] = await spawnBoth(system);
      const failed: unknown[] = [];
      system.onEvent((event) => event.type === 'failed' && failed.push(event.actor));
      await expect(middle.ask.hang(to, { timeout: 50 })).rejects.toMatchObject({ code: 'TROUPE_ASK_TIMEOUT' });
      await world.sleep(100);
      expect(failed).toEqual([middle]);
    }));

  it('keeps its state when its caller gives up, if that actor is its child', () =>
    simulateActors(setup, async (system) => {
      const [parent] = await spawnBoth(system);
      const child = await parent.ask.spawn({ node });
      for (const kind of ['hang', 'hangWithSignal'] as const)
        expect(await survives(parent, () => parent.ask[kind](child, { timeout: 50 }))).toBe(true);
    }));

  it('keeps its state when the reader of its stream leaves', () =>
    simulateActors(setup, async (system, world) => {
      const [middle, to] = await spawnBoth(system);
      await middle.ask.count();
      for await (const _ of middle.stream.hangInStream(to)) {
        await world.sleep(50);
        break;
      }
      await world.sleep(50);
      expect(await middle.ask.count()).toBe(2);
    }));
});

it.each<SpawnOptions>([{}, { restart: 'temporary' }])(
  "a parent keeps its state when a child's node is lost: %o",
  async (options) =>
    void (await simulateActors({ nodes: 2, faults: delays(3) }, async (system, world) => {
      const parent = await system.spawn(Middle, undefined, { node: 'n1' });
      const child = await parent.ask.spawn({ node: 'n2', ...options });
      void world.sleep(100).then(() => system.kill('n2'));
      expect(await survives(parent, () => parent.ask.hang(child))).toBe(true);
    })),
);
