import { assert, type Core, type Effects, type NodeId, type Shape, type Ticks } from '@troupe/protocol';
import { describe, expect, it } from 'vitest';
import { defineSimulation } from '../simulation.ts';
import { mutexSimulation } from '../testing/mutual-exclusion.fixture.ts';
import { smallest } from '../testing/smallest.fixture.ts';
import { coreRunnable } from './runnable.ts';
import { shrink } from './shrink.ts';

type Pair = Shape<{
  Options: { readonly self: NodeId; readonly nodes: readonly NodeId[] };
  State: {
    readonly self: NodeId;
    readonly nodes: readonly NodeId[];
    expected: number;
    isBroken: boolean;
    sent: number;
    life: number;
  };
  Message: { readonly kind: 'count'; readonly n: number };
  Timer: 'tick';
  Record: 'lived';
  Token: 'lived';
  Durable: number;
}>;

/** n1 sends consecutive numbers, and n2 breaks on a gap. Each node also counts its incarnations. */
const counts = (pause: (out: Effects<Pair>) => number): Core<Pair> => ({
  name: 'counting',
  init: ({ self, nodes }, durable) => ({
    self,
    nodes,
    expected: 0,
    isBroken: false,
    sent: 0,
    life: (durable ?? 0) + 1,
  }),
  fold: (durable) => (durable ?? 0) + 1,
  step: (state, event, out) => {
    if (event.kind === 'start') out.persist('lived', 'lived');
    if (event.kind === 'start' || event.kind === 'timeout') {
      out.setTimer('tick', pause(out) as Ticks);
      if (state.self === state.nodes[0]) out.send(state.nodes[1] as NodeId, { kind: 'count', n: state.sent++ });
    } else if (event.kind === 'message') {
      state.isBroken ||= event.message.n > state.expected;
      state.expected = event.message.n + 1;
    }
  },
});

const counting = counts(() => 10);

const pair = {
  name: 'counting',
  core: counting,
  nodes: 2,
  options: (self: NodeId, nodes: readonly NodeId[]) => ({ self, nodes }),
};
const calm = { crashes: () => 0, pauses: false, slow: false, omission: false };

describe('shrinking', () => {
  it('reduces a mutual exclusion violation to the few steps it needs', async () => {
    const runnable = coreRunnable(mutexSimulation(true));
    for (const from of [0, 100, 200]) {
      const { violation, isDone, before } = await smallest(runnable, from);
      expect(violation.property).toBe('at most one is in');
      // Two clients ask, their nodes receive the requests, and the nodes exchange requests and grants.
      expect(violation.events).toBeLessThanOrEqual(16);
      expect(violation.events).toBeLessThan(before);
      expect(isDone).toBe(true);
    }
  });

  it('reduces a bug caused by loss to the loss and the next message', async () => {
    const links = { lossPerMille: 100, duplicatePerMille: 0, partitions: false, fifo: true, delayMax: 0 as Ticks };
    const { spans, violation, before } = await smallest(
      coreRunnable(
        defineSimulation<Pair>({
          ...pair,
          faults: { links, processes: calm },
          always: { 'no gap': ({ nodes }) => nodes.every(({ state }) => !state.isBroken) },
        }),
      ),
    );
    const losses = spans
      .flatMap(({ choices }) => choices)
      .filter(({ label, value, n }) => label.startsWith('lose') && value >= n - 100);
    expect(losses.length).toBe(1);
    // The only non-default choices enable loss, set its rate, and pick the lost message.
    expect(spans.flatMap(({ choices }) => choices).filter(({ value }) => value > 0).length).toBeLessThanOrEqual(3);
    // The first number is lost. After a timeout n1 sends the second, and n2 sees the gap.
    expect(violation.events).toBe(2);
    expect(violation.events).toBeLessThan(before);
  });

  it('reduces a bug caused by crashes to the crashes it needs', async () => {
    const runnable = coreRunnable(
      defineSimulation<Pair>({
        ...pair,
        faults: { processes: { crashes: () => 1 }, links: { partitions: false } },
        always: { 'no third life': ({ nodes }) => nodes.every(({ state }) => state.life < 3) },
      }),
    );
    const { spans, violation } = await smallest(runnable);
    const crashes = spans.filter(({ label, skipped }) => label.endsWith(' crash') && skipped !== true);
    expect(crashes.length).toBe(2);
    expect(violation.events).toBeLessThanOrEqual(14);
  });

  it('reduces an eventually failure to the loss before the fault-free phase', async () => {
    const runnable = coreRunnable(
      defineSimulation<Pair>({
        ...pair,
        safetyTicks: 200,
        livenessTicks: 200,
        faults: { links: { lossPerMille: 100, fifo: true, partitions: false }, processes: calm },
        eventually: { 'no gap': ({ nodes }) => nodes.every(({ state }) => !state.isBroken) },
      }),
    );
    const { outcome, violation, before } = await smallest(runnable);
    expect(violation.kind).toBe('eventually');
    // The first number is lost, and n2 sees the gap at the second. All other events can be postponed.
    expect(violation.events - outcome.calmEvents).toBe(2);
    expect(violation.events).toBeLessThan(before);
    expect(outcome.faults).toEqual({ loss: 1 });
  });

  it('minimizes the number of events in the fault-free phase', async () => {
    const hesitant = counts((out) => 10 + out.choose('hesitates', 41));
    const runnable = coreRunnable(
      defineSimulation<Pair>({
        ...pair,
        core: hesitant,
        safetyTicks: 200,
        livenessTicks: 500,
        faults: { links: { lossPerMille: 100, fifo: true, partitions: false }, processes: calm },
        eventually: { 'no gap': ({ nodes }) => nodes.every(({ state }) => !state.isBroken) },
      }),
    );
    const { outcome } = await smallest(runnable);
    // Both timers take their maximum of 50 ticks instead of the default 10, and each of n1's causes a delivery.
    expect(outcome.calmEvents).toBeLessThanOrEqual(3 * (500 / 50 + 1));
  });

  it.each<[string, (holds: boolean, what: string, got: object) => void]>([
    ['assertions', (holds, what, got) => assert(holds, what, { got })],
    [
      'errors',
      (holds, what, got) => {
        if (!holds) throw new Error(`Not ${what}, got ${JSON.stringify(got)}`);
      },
    ],
  ])('keeps the original failure rather than another with the same code: %s', async (_, demand) => {
    type Steps = Shape<{ State: { steps: number[] }; Request: 'forwards' | 'back' }>;
    const core: Core<Steps> = {
      name: 'steps',
      init: () => ({ steps: [] }),
      step({ steps }, event) {
        if (event.kind !== 'request') return;
        // This check is easier to fail: skipping all forward steps does it.
        if (event.request === 'back') demand(steps.length > 0, 'a step back after one forwards', steps);
        else steps.push(event.now);
        demand(steps.length < 4, 'fewer than 4 steps', steps);
      },
    };
    const { violation } = await smallest(
      coreRunnable(
        defineSimulation<Steps>({
          name: 'steps',
          core,
          nodes: 1,
          options: () => ({}),
          clients: (world) => {
            const take = (request: Steps['Request']) => () => void world.request(world.nodes[0] as NodeId, request);
            for (let step = 1; step <= 4; step++) world.after(10 * step, take('forwards'));
            world.after(100, take('back'));
          },
        }),
      ),
    );
    expect(violation.message).toContain('fewer than 4 steps');
  });

  it('stops at its run or time limit with a run that still fails, and reports that it is not done', async () => {
    const { tries, isDone } = await smallest(coreRunnable(mutexSimulation(true)), 0, { triesMax: 5 });
    expect(tries).toBe(5);
    expect(isDone).toBe(false);
    const late = await smallest(coreRunnable(mutexSimulation(true)), 0, { milliseconds: 0 });
    expect(late.tries).toBeLessThan(5);
    expect(late.isDone).toBe(false);
  });

  it('returns undefined for a schedule that does not fail', async () => {
    const runnable = coreRunnable(mutexSimulation());
    const violation = { kind: 'always', property: 'x', message: '', at: 0, events: 0, states: [] } as const;
    expect(await shrink(runnable, [], violation)).toBeUndefined();
  });
});
