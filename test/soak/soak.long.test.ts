/**
 * A soak test under full load. Actors crash, start and stop, and nodes are killed, exit, throw and hang. At the end,
 * every message must be accounted for, ordering and at-most-once guarantees must hold, every ask must have settled, and
 * no memory may have leaked. `TROUPE_SOAK_SECONDS` sets the duration, and `TROUPE_SOAK_SEED` repeats a sequence of
 * actions.
 */

import { createSystem, type NodeOptions, type System } from 'troupe';
import { expect, it, onTestFailed } from 'vitest';
import { SILENT } from '../actors/hosts.ts';
import { testDirectory } from '../directories.ts';
import { readBooks } from './books.ts';
import { Chaos } from './chaos.ts';
import { Sink, Source } from './fixtures/load.ts';

const SECONDS = Number(process.env['TROUPE_SOAK_SECONDS'] ?? 30);
const SEED = Number(process.env['TROUPE_SOAK_SEED'] ?? Date.now() % 2 ** 31);

/** A killed thread may have one message in each of four stages: being sent, begun, logged, or taken off a ring. */
const UNSURE_A_KILL = 4;
/**
 * How many bytes all threads together may grow after the first fifth of the run, for caches, buffers and compiled code.
 */
const GROWTH_MAX = 32 * 2 ** 20;

const ROUNDS_MAX = 60;

/** A timeout does not show what the test was waiting for. */
const progress = { waitsFor: 'the start', lastAskError: undefined as unknown };

const nodes: readonly NodeOptions[] = (['none', 'unbegun', 'begun'] as const).map((redeliver, at) => ({
  name: `n${at + 1}`,
  redeliver,
  restarts: 1_000_000,
  hangTimeout: 400,
}));

it(`a soak of ${SECONDS} s`, { timeout: (SECONDS + 240) * 1_000 }, async () => {
  console.log(`TROUPE_SOAK_SEED=${SEED} TROUPE_SOAK_SECONDS=${SECONDS} npm run test:long -- test/soak`);
  const folder = testDirectory();
  const system = await createSystem({
    nodes,
    logger: SILENT,
    handleSigterm: false,
    supervision: { intensity: 1_000_000 },
  });
  onTestFailed(() => console.log(progress, system.counters()));
  try {
    let deaths = 0;
    system.onEvent(({ type }) => {
      if (type === 'node-down') deaths++;
    });
    const { chaos, sources } = await start(system, folder);
    const end = performance.now() + SECONDS * 1_000;
    const settledIn = performance.now() + SECONDS * 200;
    const pauseAll = async () => {
      for (const source of sources) await insist(() => source.ask.pause());
    };
    const rest = async (): Promise<number> => {
      progress.waitsFor = 'the sources to pause';
      await pauseAll();
      progress.waitsFor = 'asks, spawns and stops to settle';
      await chaos.settled();
      progress.waitsFor = 'the counters to stop changing';
      await untilQuiet(system, pauseAll);
      progress.waitsFor = 'the memory of the sources';
      let bytes = 0;
      for (const source of sources) bytes += await insist(() => source.ask.memory());
      progress.waitsFor = 'the sources to resume, or an action';
      return bytes;
    };
    progress.waitsFor = 'an action';
    while (performance.now() < settledIn) await chaos.act();
    // Measure while idle both times, so that messages in flight do not count as growth.
    const early = await rest();
    for (const source of sources) await insist(() => source.ask.resume());
    while (performance.now() < end) await chaos.act();
    const late = await rest();

    const dead = deadLetters(system);
    const books = readBooks(folder, (sink) => sink.startsWith('n3'));
    const sent = books.sent + chaos.sent + chaos.asks - chaos.asksRefused;
    // A source's next beat is not logged, and may be lost with its node.
    const unsure = deaths + chaos.kills * UNSURE_A_KILL;
    // An unhandled ask in a redelivering ring is dropped when its node crashes, because its caller has seen it fail.
    const dropped = chaos.asks - chaos.asksRefused - books.asksHandled;
    const difference = books.handled + dead.all - sent;
    console.log({
      ...Object.fromEntries(chaos.acts),
      sent,
      handled: books.handled,
      again: books.again,
      ...dead,
      deaths,
      difference,
      unsure,
      dropped,
      asks: chaos.asks,
      asksFailed: chaos.asksFailed,
      growth: late - early,
    });
    expect(books.wrong.slice(0, 10)).toEqual([]);
    expect(difference).toBeLessThanOrEqual(unsure);
    expect(difference).toBeGreaterThanOrEqual(-unsure - dropped);
    expect(dropped).toBeLessThanOrEqual(chaos.asksFailed);
    // Check that the load was substantial.
    expect(books.handled).toBeGreaterThan(1_000 * SECONDS);
    expect(late - early).toBeLessThan(GROWTH_MAX);
  } finally {
    progress.waitsFor = 'the shutdown';
    await system[Symbol.asyncDispose]();
  }
});

async function start(system: System, folder: string) {
  const sinks = [];
  for (const { name: node } of nodes) {
    for (let i = 0; i < 3; i++) {
      const name = `${node}-sink${i}`;
      sinks.push(await system.spawn(Sink, { folder, name }, { node, name, restart: 'permanent', shutdown: 1_000 }));
    }
  }
  const sources = [];
  for (const node of ['main', ...nodes.map(({ name }) => name)]) {
    const name = `${node}-source`;
    const start = { folder, name, sinks, burst: 200, beat: 5 };
    sources.push(await system.spawn(Source, start, { node, name, restart: 'permanent', shutdown: 1_000 }));
  }
  const chaos = new Chaos({ system, folder, nodes: nodes.map(({ name }) => name), sinks, seed: SEED });
  return { chaos, sources };
}

/** Retries an ask until it succeeds, because its node may be down. */
async function insist<T>(ask: () => Promise<T>): Promise<T> {
  for (;;) {
    const answer = await ask().catch((error) => {
      progress.lastAskError = error;
    });
    if (answer !== undefined) return answer;
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

/**
 * Waits until the counters stop changing. Restarted nodes handle leftover messages, which may crash them again and
 * restart their sources.
 */
async function untilQuiet(system: System, pauseAll: () => Promise<void>): Promise<void> {
  const state = (): string =>
    JSON.stringify([...system.counters()].map(([name, { enqueued, deadLetters }]) => [name, enqueued, deadLetters]));
  for (let rounds = 0; rounds < ROUNDS_MAX; rounds++) {
    await pauseAll();
    const before = state();
    // Longer than it takes to detect and terminate a hung node.
    await new Promise((resolve) => setTimeout(resolve, 1_500));
    if (before === state()) return;
  }
  throw new Error(`Expected the system to come to rest, got ${state()}.`);
}

function deadLetters(system: System) {
  const sums = { all: 0, lost: 0, stopped: 0, nodeDown: 0, quarantined: 0, malformed: 0, overflow: 0 };
  for (const counters of system.counters().values()) {
    sums.all += counters.deadLetters;
    sums.lost += counters.deadLostWithNode;
    sums.stopped += counters.deadStopped;
    sums.nodeDown += counters.deadNodeDown;
    sums.quarantined += counters.deadQuarantined;
    sums.malformed += counters.deadMalformed;
    sums.overflow += counters.deadOverflow;
  }
  return sums;
}
