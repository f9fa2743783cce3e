/** The attempts of a step or a job tell the same entities, wherever their process is killed. All times are virtual. */
import { memoryStore } from '@troupe/entity/extension';
import * as fc from 'fast-check';
import { createSystem, type System } from 'troupe';
import { start } from 'troupe/durable';
import { defineEntity, type EntityStore } from 'troupe/entity';
import { defineQueue } from 'troupe/queue';
import { defineWorkflow, type StepAttempt } from 'troupe/workflow';
import { describe, expect, it } from 'vitest';
import { repetitions } from '../../repetitions.ts';
import { simulateProcesses } from '../../simulate.ts';

const AMBIGUOUS = 'TROUPE_ENTITY_TELL_AMBIGUOUS';

/** `stray` tells an entity whose key differs in each attempt. `kill` brings the next kill forward. A job has no checkpoints. */
type Action = readonly [
  verb: 'tell' | 'stray' | 'ask' | 'sleep' | 'kill' | 'checkpoint' | 'unawaited checkpoint',
  key: number,
];
/** The number of saves that a process begins before it is killed, and whether the last one commits. */
type Kill = readonly [saves: number, commits: boolean];

const Journal = defineEntity(import.meta, 'Journal', {
  init: () => [] as number[],
  on: { add: (positions, position: number) => void positions.push(position), read: (positions) => positions },
});
const Jobs = defineQueue<null>(import.meta, 'Jobs', {});

/** Returns the positions of the tells to a key. */
const tellsTo = (actions: readonly Action[], key: number): number[] =>
  actions.flatMap(([verb, own], position) => (verb === 'tell' && own === key ? position : []));

describe.each(['step', 'job'])('a %s', (kind) => {
  async function run(actions: readonly Action[], kills: readonly Kill[], seed = 0) {
    const store = memoryStore();
    const result = { code: undefined as unknown, journals: new Map<string, number[]>(), staleReads: 0 };
    let attempts = 0;
    let kill: { left: number; readonly commits: boolean } | undefined;
    let world: { kill(name: string): void; sleep(delay: number): Promise<unknown> };

    async function attempt(source: Pick<System, 'entity'>, step?: StepAttempt): Promise<void> {
      const number = ++attempts;
      const tell = (key: string, position: number): void => {
        result.journals.set(key, []);
        source.entity(Journal, key).tell.add(position);
      };
      const verbs: Record<Action[0], (key: number, position: number) => unknown> = {
        tell: (key, position) => tell(String(key), position),
        stray: (_key, position) => tell(`${position} of ${number}`, position),
        async ask(key, position) {
          const seen = await source.entity(Journal, String(key)).ask.read();
          if (tellsTo(actions.slice(0, position), key).some((each) => !seen.includes(each))) result.staleReads++;
        },
        sleep: (key) => world.sleep(key * 3),
        kill: () => void (kill &&= { ...kill, left: 0 }),
        checkpoint: (_key, position) => step?.heartbeat(position + 1),
        'unawaited checkpoint': (_key, position) => void step?.heartbeat(position + 1),
      };
      for (const [position, [verb, key]] of [...actions.entries()].slice(Number(step?.checkpoint ?? 0))) {
        const done = verbs[verb](key, position);
        if (done !== undefined) await done;
      }
    }
    const Work = defineWorkflow(import.meta, 'Work', (flow) => flow.step('work', (step) => attempt(step.ctx, step)));
    const storage: EntityStore = {
      ...store,
      acceptsAnyType: true,
      async save(changes) {
        const own = kill;
        if (own === undefined || own.left-- > 0) return await store.save(changes);
        kill = undefined;
        if (own.commits) await store.save(changes);
        world.kill('a');
        return await new Promise(() => {});
      },
    };
    async function a() {
      const system = await createSystem();
      return { system, app: await start(system, { entities: [Journal], queues: [Jobs], workflows: [Work], storage }) };
    }
    await simulateProcesses({ processes: { a }, seed, safetyTicks: 3_600_000 }, async (own) => {
      world = own;
      await own.whenUp('a');
      if (kind === 'job') await own.call('a', ({ app }) => app.queues.enqueue(Jobs, null));
      for (const [index, next] of [...kills, undefined].entries()) {
        if (index > 0) await own.start('a');
        kill = next && { left: next[0], commits: next[1] };
        const begin = ({ app }: Awaited<ReturnType<typeof a>>): unknown =>
          kind === 'step'
            ? app.workflows.begin(Work, undefined, { id: 'r' })
            : void app.queues.consume(Jobs, (job) => attempt(job));
        await own.call('a', begin).catch(() => {});
        await own.sleep(120_000);
        if (next === undefined || kill !== undefined) break;
      }
      kill = undefined;
      await own.call('a', async ({ system, app: { queues, workflows } }) => {
        const [letter] = await Array.fromAsync(queues.messages(Jobs, { state: 'dead' }));
        const info = await workflows.get(Work, 'r');
        result.code = (letter ?? info)?.error?.code;
        if (result.code === undefined)
          expect(info?.status ?? (await queues.stats(Jobs)).completed).toBeOneOf(['completed', 1]);
        const items = await store.listItems?.({ type: 'queue:Jobs', key: '', limit: 10, bytes: 1_000 });
        if (result.code === undefined) expect(items).toEqual([]);
        for (const key of result.journals.keys())
          result.journals.set(key, await system.entity(Journal, key).ask.read());
      });
    });
    return result;
  }

  const actionsOf = (...verbs: Action[0][]): fc.Arbitrary<Action[]> =>
    fc.array(
      fc.tuple(
        fc.constantFrom('tell', 'tell', 'ask', 'sleep', 'checkpoint', 'unawaited checkpoint', ...verbs),
        fc.nat(2),
      ),
      { minLength: 1, maxLength: 10, size: 'max' },
    );
  const kills = fc.array(fc.tuple(fc.nat(8), fc.boolean()), { minLength: 1, maxLength: 3 });

  it('that repeats its calls completes, applies each tell once, and reads its own tells', async () => {
    const property = fc.asyncProperty(actionsOf(), kills, fc.nat(), async (actions, kills, seed) => {
      const { code, journals, staleReads } = await run(actions, kills, seed);
      expect([code, staleReads]).toEqual([undefined, 0]);
      for (const key of [0, 1, 2]) expect(journals.get(String(key)) ?? []).toEqual(tellsTo(actions, key));
    });
    await fc.assert(property, { numRuns: repetitions(200) });
  });

  it('whose keys differ in each attempt is rejected, or has applied each tell once', async () => {
    const property = fc.asyncProperty(actionsOf('stray', 'stray'), kills, fc.nat(), async (actions, kills, seed) => {
      const { code, journals } = await run(actions, kills, seed);
      if (code !== undefined) return void expect(code).toBe(AMBIGUOUS);
      const applied = [...journals.values()].flat().sort((x, y) => x - y);
      expect(applied).toEqual(
        actions.flatMap(([verb], position) => (verb === 'tell' || verb === 'stray' ? position : [])),
      );
    });
    await fc.assert(property, { numRuns: repetitions(200) });
  });

  it.each(['tell', 'stray'] as const)(
    'is compared with all of 1,000 entities, of which the last gets a %s',
    async (verb) => {
      const many = Array.from({ length: 1_000 }, (_, key): Action => [key < 999 ? 'tell' : verb, key]);
      const actions: Action[] = [...many, ['ask', 0], ['kill', 0]];
      const { code, journals } = await run(actions, [[Infinity, false]]);
      expect(code).toBe(verb === 'tell' ? undefined : AMBIGUOUS);
      for (let key = 0; key < 999; key++) expect(journals.get(String(key))).toEqual([key]);
    },
  );
});
