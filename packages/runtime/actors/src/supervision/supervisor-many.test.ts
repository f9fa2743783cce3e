/** Wide trees, deep trees and long chains of links. Stopping or starting them must not use a stack frame per actor. */

import { describe, expect, it } from 'vitest';
import { defineActor } from '../api/definition.ts';
import type { Ref } from '../send/ref.ts';
import { testSystem } from '../testkit/index.ts';

/** Enough actors to overflow the stack if they were handled recursively. */
const MANY = 12_000;
let stopped = 0;
let starts = 0;

interface Node {
  grow(options?: { hasHook: boolean }): Promise<NodeRef>;
  wide(count: number): Promise<void>;
  count(): number;
  crash(): void;
  crashChild(): void;
  link(other: NodeRef): void;
}
type NodeRef = Ref<Node>;

const spec = (isAsync: boolean) => ({
  init: () => ({}),
  supervision: { strategy: 'one-for-all', intensity: 1 } as const,
  hooks: {
    stopped() {
      stopped++;
      return isAsync ? Promise.resolve() : undefined;
    },
  },
});

const Tree = defineActor(import.meta, 'Tree', {
  ...spec(false),
  on: {
    grow: async (_state, _none: undefined, ctx): Promise<NodeRef> => (await ctx.spawn(Tree as never)) as NodeRef,
    async wide(_state, count: number, ctx): Promise<void> {
      for (let n = 0; n < count; n++) await ctx.spawn(Tree as never);
    },
    count: (_state, _none: undefined, ctx): number => ctx.children().length,
    crash(): void {
      throw new Error('crashed');
    },
    crashChild: (_state, _none: undefined, ctx): void =>
      (ctx.children()[0] as NodeRef | undefined)?.tell.crash() as undefined,
    link: (_state, other: NodeRef, ctx): void => ctx.link(other),
  },
});

const BadStart = defineActor(import.meta, 'BadStart', {
  init: () => {
    if (starts++ > 0) throw new Error('no second start');
    return {};
  },
  on: {
    crash() {
      throw new Error('crashed');
    },
  },
});

describe('stopping and starting many actors', () => {
  it('a deep chain of supervisors stops from the bottom up', async () => {
    await using system = testSystem();
    stopped = 0;
    const top = (await system.spawn(Tree)) as unknown as NodeRef;
    for (let depth = 1, last = top; depth < MANY; depth++) last = await last.ask.grow();
    await system.stop(top);
    expect(stopped).toBe(MANY);
  });

  it('all children of a wide one-for-all supervisor restart together', async () => {
    await using system = testSystem();
    const top = (await system.spawn(Tree)) as unknown as NodeRef;
    await top.ask.wide(MANY);
    stopped = 0;
    top.tell.crashChild();
    await system.settle();
    expect(stopped).toBe(MANY);
    expect(await top.ask.count()).toBe(MANY);
  });

  it('a long chain of links stops when its first actor does', async () => {
    await using system = testSystem();
    stopped = 0;
    const spawn = async () => (await system.spawn(Tree, undefined, { restart: 'temporary' })) as unknown as NodeRef;
    const first = await spawn();
    for (let n = 1, last = first; n < MANY; n++) {
      const next = await spawn();
      await last.ask.link(next);
      last = next;
    }
    first.tell.crash();
    await system.settle();
    expect(stopped).toBe(MANY);
  });

  it('a start that keeps failing does not block the event loop before its supervisor gives up', async () => {
    starts = 0;
    const system = testSystem({ supervision: { intensity: 150 } });
    const other = (await system.spawn(Tree)) as unknown as NodeRef;
    const bad = await system.spawn(BadStart);
    bad.tell.crash();
    expect(await other.ask.count()).toBe(0);
    expect(starts).toBeLessThan(10);
    expect(await system.whenEnded).toMatchObject({ kind: 'error', error: { code: 'TROUPE_RESTART_INTENSITY' } });
    // The first start, plus one for each allowed restart.
    expect(starts).toBe(151);
    await system[Symbol.asyncDispose]();
  });
});

it('restart requests to a node keep their order and stay below its request limit', async () => {
  await using system = testSystem();
  const { remoteChildren } = system.kernel;
  const begun: number[] = [];
  let open = 0;
  let most = 0;
  const order = async (n: number): Promise<void> => {
    begun.push(n);
    most = Math.max(most, ++open);
    await undefined;
    open--;
    // A failed request also releases its slot.
    if (n % 2 === 0) throw 'refused';
  };
  await Promise.allSettled(Array.from({ length: 70_000 }, (_, n) => remoteChildren.inTurn(1, () => order(n))));
  expect([begun.length, begun.every((n, at) => n === at)]).toEqual([70_000, true]);
  expect(most).toBeLessThan(65_536);
});
