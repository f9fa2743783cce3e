/** Random programs give each pair of actors the same order on threads and across processes as on one node. */

import { createSystem, type RefOf, type System } from 'troupe';
import { nats } from 'troupe/nats';
import { RandomChooser, type SimulatedProcess } from 'troupe/sim';
import { testSystem } from 'troupe/testkit';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { repetitions } from '../repetitions.ts';
import { allUp, delays, simulateActors, simulateProcesses } from '../simulate.ts';
import { Board, ITEMS, Receiver, type Seen, Sender, type Step } from './fixtures/one-order.ts';
import { SILENT } from './hosts.ts';

const LONG = { timeout: 600_000 };
const upTo = (length: number): number[] => Array.from({ length }, (_, n) => n);

function drawProgram(seed: number) {
  const chooser = new RandomChooser(seed);
  const draw = (n: number): number => chooser.choose('program', n);
  // Large messages use up the overflow allowance of a full mailbox, so that its senders are paused.
  const isHeavy = seed % 4 === 3;
  const step = (): Step => {
    const size = isHeavy && draw(2) === 0 ? 300_000 : draw(20);
    const kind = (['tell', 'tell', 'tell', 'ask', 'publish', 'publish', 'pause'] as const)[draw(7)] as Step['do'];
    return { do: kind, to: draw(4), size };
  };
  return {
    receivers: upTo(3).map(() => ({ place: draw(12), isSlow: draw(2) === 0, capacity: 2 + draw(20) })),
    senders: upTo(3).map(() => {
      const steps = upTo(20 + draw(100)).map(step);
      return { place: draw(12), steps, fails: draw(2) === 0, stopPlace: draw(12), stopBefore: draw(steps.length) };
    }),
  };
}
type Program = ReturnType<typeof drawProgram>;

interface Stage {
  readonly system: System;
  /** Starts an actor at one of the stage's places. */
  spawn(definition: never, argument: unknown, place: number, options: object): Promise<never>;
  sleep(delay: number): Promise<unknown>;
  /** Whether links and stops can reach every place. */
  readonly isOneProcess: boolean;
}

/** Returns what each receiver has seen. */
async function run({ receivers, senders }: Program, { system, spawn, sleep, isOneProcess }: Stage): Promise<Seen[]> {
  const board = await system.spawn(Board);
  const refs: RefOf<typeof Receiver>[] = [];
  for (const { place, isSlow, capacity } of receivers)
    refs.push(await spawn(Receiver as never, { isSlow }, place, { mailbox: { capacity } }));
  const starts: (() => void)[] = [];
  for (const [id, { place, steps, fails, stopPlace, stopBefore }] of senders.entries()) {
    const sender: RefOf<typeof Sender> = await spawn(Sender as never, undefined, place, { restart: 'temporary' });
    for (const ref of refs) await ref.ask.watch([id, sender, isOneProcess], LONG);
    if (!isOneProcess) starts.push(() => sender.tell.run({ id, steps, receivers: refs, fails }));
    else {
      const ref: RefOf<typeof Receiver> = await spawn(Receiver as never, { isSlow: true, board }, stopPlace, {});
      const stops = { ref, before: stopBefore };
      starts.push(() => sender.tell.run({ id, steps, receivers: [...refs, ref], stops, fails }));
    }
  }
  for (const start of starts) start();
  const seen: Seen[] = [];
  for (const [at, ref] of refs.entries())
    do {
      await sleep(20);
      await ref.room();
      seen[at] = await ref.ask.seen(undefined, LONG).catch(() => ({}));
    } while (!senders.every((_, id) => seen[at]?.[id]?.includes('down')));
  while (isOneProcess && (await board.ask.posts()).length < senders.length) await sleep(20);
  const stopped = Object.assign({}, ...(await board.ask.posts()));
  if (isOneProcess) for (const ref of refs) await system.stop(ref);
  return [...seen, stopped];
}

const inSystem = (system: System, sleep: Stage['sleep'], isOneProcess = true): Stage => ({
  system,
  sleep,
  isOneProcess,
  spawn: (definition, argument, place, options) =>
    system.spawn(definition as typeof Board, argument as undefined, {
      ...options,
      node: system.nodes[place % system.nodes.length] as string,
    }) as never,
});

async function onOneNode(program: Program, isOneProcess = true): Promise<Seen[]> {
  await using system = testSystem();
  return await run(
    program,
    inSystem(system, (delay) => system.advance(delay), isOneProcess),
  );
}

const SEEDS = upTo(repetitions(32));

it.each(SEEDS)('on one node, receivers see the order of each script, seed %i', async (seed) => {
  const program = drawProgram(seed);
  const seen = await onOneNode(program);
  for (const [id, { steps, stopBefore }] of program.senders.entries()) {
    const sentTo = (to: number): string[] =>
      steps.flatMap((step, at) => {
        if (step.do === 'publish') return to < 3 ? [`published ${at}`] : [];
        return step.do !== 'pause' && step.to === to && (to < 3 || at < stopBefore) ? [`message ${at}`] : [];
      });
    for (const to of upTo(3)) expect(seen[to]?.[id]).toEqual([...sentTo(to), 'exit', 'down']);
    expect(seen[3]?.[id] ?? []).toEqual(sentTo(3));
  }
});

it.each(SEEDS)('on simulated nodes with delays, the order is that of one node, seed %i', async (seed) => {
  const program = drawProgram(seed);
  const expected = await onOneNode(program);
  await simulateActors({ seed, nodes: 3, faults: delays(5) }, async (system, world) => {
    expect(await run(program, inSystem(system, world.sleep))).toEqual(expected);
  });
});

describe('on threads', () => {
  let system: System;
  beforeAll(async () => {
    const nodes = ['n1', 'n2'].map((name) => ({ name, hangTimeout: false as const }));
    system = await createSystem({ nodes, logger: SILENT, handleSigterm: false });
  });
  afterAll(() => system[Symbol.asyncDispose]());

  it.each(SEEDS)('the order is that of one node, seed %i', async (seed) => {
    const program = drawProgram(seed);
    const sleep = (delay: number) => new Promise((resolve) => setTimeout(resolve, delay));
    expect(await run(program, inSystem(system, sleep))).toEqual(await onOneNode(program));
  });
});

async function main({ name, sleep }: SimulatedProcess<unknown>) {
  const cluster = nats({ servers: '127.0.0.1:4222', name: 'test', process: name });
  return { system: await createSystem({ nodes: 2, definitions: [Sender, Receiver, ITEMS], cluster }), sleep };
}

it.each(SEEDS)('across processes, the order is that of one node, seed %i', async (seed) => {
  const program = drawProgram(seed);
  const expected = await onOneNode(program, false);
  await simulateProcesses({ seed, processes: { a: main, b: main } }, async (world) => {
    await allUp(world);
    await world.sleep(1_000);
    let serial = 0;
    const scenario = ({ system, sleep }: Awaited<ReturnType<typeof main>>) =>
      run(program, {
        system,
        sleep,
        isOneProcess: false,
        async spawn(definition, argument, place, options) {
          const offer = `actor-${serial++}`;
          await world.call(place < 6 ? 'a' : 'b', async ({ system: own }) => {
            await inSystem(own, sleep).spawn(definition, argument, place, { ...options, offer });
          });
          for (;;) for (const ref of await system.find(offer)) return ref as never;
        },
      });
    expect(await world.call('a', scenario, LONG)).toEqual(expected);
  });
});
