/** Handlers and hooks ask each other along a random graph. Exactly one ask of each cycle is rejected, and no other. */
import type { EntityContext } from '@troupe/entity';
import { type Harness, SLACK, type Workload } from './harness.ts';
import { Programmable } from './programmable.ts';

type Context = EntityContext<null>;

export class AskCycles implements Workload {
  readonly steps: number = 18;
  readonly expectedLogs: RegExp = /^deadlock/;
  readonly operations: Workload['operations'] = {
    'ask along a graph': [2, () => this.#graph()],
    'ask along a chain': [1, () => this.#chain()],
  };
  readonly #harness: Harness;
  readonly #entity: Programmable<null>;
  readonly #hooks = new Map<string, (ctx: Context) => unknown>();

  constructor(harness: Harness) {
    this.#harness = harness;
    const hooks = { activated: (_state: null, ctx: Context) => this.#hooks.get(ctx.key)?.(ctx) };
    this.#entity = new Programmable(harness, 'Node', { init: () => null, hooks });
  }

  #newKeys(length: number): string[] {
    return Array.from({ length }, () => `${this.#harness.run.nextId()}`);
  }

  #ask(
    ctx: Context,
    key: string,
    kind: 'read' | 'write',
    code: (ctx: Context) => unknown,
    timeout = 5_000,
  ): Promise<unknown> {
    const payload = this.#entity.payload((_state, inner) => code(inner));
    return ctx.entity(this.#entity.definition, key).ask[kind](payload, { timeout });
  }

  /** Each entity is busy, and asks at most one other, directly or through a relay. */
  async #graph(): Promise<void> {
    const harness = this.#harness;
    const { run } = harness;
    const keys = this.#newKeys(2 + run.choose('entities', 4));
    const next = new Map(keys.map((key) => [key, run.pick('next', [...keys, undefined])]));
    const [begin, isLate] = [harness.now(), run.oneIn(3, 'late asks')];
    const [rejected, handled] = [[] as string[], [] as string[]];
    const calls = keys.map((key) => {
      const [target, relay] = [next.get(key), run.pick('relay', [undefined, undefined, 'read', 'write'])];
      const ask = (ctx: Context): Promise<unknown> =>
        this.#ask(ctx, target as string, 'write', () => handled.push(key));
      const work = async (ctx: Context): Promise<unknown> => {
        await ctx.sleep(SLACK);
        // An ask that has timed out is no longer part of a cycle.
        if (isLate) await this.#ask(ctx, run.pick('entity', keys), 'write', () => {}, 40).catch(() => {});
        if (isLate) await ctx.sleep(run.pick('delay', [10, 200]));
        if (target === undefined) return await ctx.sleep(400);
        return await (relay ? this.#ask(ctx, `relay of ${key}`, relay, ask) : ask(ctx)).catch(({ code }) => {
          rejected.push(key);
          run.expect('the error', code, target === key ? 'TROUPE_ASK_CYCLE' : 'TROUPE_ASK_DEADLOCK');
          harness.expectBetween('its delay', harness.now() - begin, 0, isLate ? 1_000 : 300);
        });
      };
      if (!run.oneIn(3, 'in the hook')) return this.#entity.write(key, (_state, ctx) => work(ctx));
      this.#hooks.set(key, work);
      return this.#entity.read(key, () => {});
    });
    await Promise.all(calls);
    await harness.sleep();
    const cycles = [...new Set(keys.flatMap((key) => cycleOf(next, key) ?? []))];
    run.expect('the cycles of the rejected asks', rejected.map((key) => cycleOf(next, key)).sort(), cycles.sort());
    run.expect(
      'the asks that have run or were rejected',
      [...handled, ...rejected].sort(),
      keys.filter((key) => next.get(key)).sort(),
    );
    run.expect('the logged deadlocks', harness.countLogs(/^deadlock/), cycles.length);
  }

  /** One call passes through several entities. A read-only handler neither waits nor blocks. */
  async #chain(): Promise<void> {
    const { run } = this.#harness;
    const keys = this.#newKeys(3);
    const chain = run.several(
      6,
      () => [run.pick('entity', keys), run.pick('kind', ['write', 'write', 'read'])] as const,
    );
    const follow = (index: number, ctx: Context): unknown => {
      const step = chain[index];
      return (
        step &&
        this.#ask(ctx, ...step, (inner) => follow(index + 1, inner)).catch(({ code, data }) => [code, data.path])
      );
    };
    const writerOf = (key: unknown): number => chain.findIndex(([other, kind]) => other === key && kind === 'write');
    const end = chain.findIndex(([key, kind], index) => kind === 'write' && writerOf(key) < index);
    const path = chain.slice(writerOf(chain[end]?.[0]), end + 1).map(([key]) => `Node "${key}"`);
    const reply = await this.#entity.read('caller', (_state, ctx) => follow(0, ctx));
    run.expect('the reply', reply, end === -1 ? undefined : ['TROUPE_ASK_CYCLE', path]);
    run.expect('the logged deadlocks', this.#harness.countLogs(/^deadlock/), end === -1 ? 0 : 1);
  }
}

/** Returns the least key of the cycle that `start` is on. */
function cycleOf(next: ReadonlyMap<string, string | undefined>, start: string): string | undefined {
  const path = [start];
  for (let key = next.get(start); key !== undefined && path.length <= next.size; key = next.get(key)) {
    if (key === start) return path.sort()[0];
    path.push(key);
  }
  return undefined;
}
