/** Checks that messages sent equal messages handled plus dead letters when nodes and the system stop under load. */

import { setImmediate, setTimeout } from 'node:timers/promises';
import type { Ref, System } from 'troupe';
import { describe, expect, it } from 'vitest';
import { withLeftovers } from '../leftovers.ts';
import {
  Drummer,
  type FloodBooks,
  type FloodProtocol,
  openBooks,
  Runner,
  Sink,
  Source,
  send,
  sendExit,
} from './fixtures/flood.ts';
import { running } from './running.ts';

/** The drain timeout under endless load, in milliseconds. */
const DRAIN = 150;

const dead = (system: System): number => {
  let all = 0;
  for (const { deadLetters } of system.counters().values()) all += deadLetters;
  return all;
};

/** Makes a node exit, retrying until the outbound buffer has capacity for the message. */
type Exit = (node: number) => Promise<void>;

async function flooded(act: (system: System, exit: Exit) => Promise<void>) {
  const books = openBooks();
  const { system } = await running({
    nodes: [{ name: 'n1' }, { name: 'n2', redeliver: 'unbegun' }, { name: 'n3', redeliver: 'begun' }],
  });
  withLeftovers(system);
  const sinks: Ref<FloodProtocol>[] = [];
  for (const node of ['n1', 'n2', 'n3', 'main'])
    sinks.push(
      await system.spawn(Sink, undefined, { node, name: `${node}-sink`, restart: 'permanent', shutdown: 200 }),
    );
  for (const node of ['n1', 'n2', 'n3', 'main'])
    await system.spawn(Source, { to: sinks, burst: 5, work: 100 }, { node, restart: 'permanent', shutdown: 200 });
  const flood = setInterval(() => {
    for (const sink of sinks) for (let i = 0; i < 10; i++) send(sink, 'take', 100);
    for (const sink of sinks) send(sink, 'sleep', 5);
  }, 1);
  try {
    await setTimeout(200);
    let hasEnded = false;
    void system.whenEnded.then(() => {
      hasEnded = true;
    });
    await act(system, async (node) => {
      while (!hasEnded && !sendExit(sinks[node - 1] as Ref<FloodProtocol>)) await setImmediate();
    });
    await system.whenEnded;
    await system[Symbol.asyncDispose]();
    return { system, books };
  } finally {
    clearInterval(flood);
    await system[Symbol.asyncDispose]();
  }
}

const difference = (system: System, { sent, handled }: FloodBooks): number => handled + dead(system) - sent;

describe('every message is accounted for when the system stops under load', () => {
  for (const [name, act] of [
    ['after a drain', async (system: System) => await system.drain(DRAIN)],
    ['without a drain', async (system: System) => await system[Symbol.asyncDispose]()],
    [
      'just after a node exits',
      async (system: System, exit: Exit) => {
        await exit(1);
        await system.drain(DRAIN);
      },
    ],
    [
      'just after all nodes exit, without a drain',
      async (system: System, exit: Exit) => {
        for (const node of [1, 2, 3]) await exit(node);
        await system[Symbol.asyncDispose]();
      },
    ],
    [
      'and a node exits during the drain',
      async (system: System, exit: Exit) => {
        const drained = system.drain(DRAIN);
        await setTimeout(DRAIN / 2);
        await exit(2);
        await drained;
      },
    ],
    [
      'and a node exits during shutdown',
      async (system: System, exit: Exit) => {
        const drained = system[Symbol.asyncDispose]();
        await exit(1);
        await drained;
      },
    ],
  ] as const) {
    it(name, async () => {
      const { system, books } = await flooded(act);
      const found = books();
      expect(difference(system, found)).toBe(0);
    });
  }
});

describe('a drain', () => {
  it('waits for messages that bounce between nodes, although each node is idle whenever it is polled', async () => {
    await using run = await running({ nodes: 2 });
    const { system } = run;
    const first = await system.spawn(Runner, undefined, { node: 'n1' });
    const second = await system.spawn(Runner, undefined, { node: 'n2' });
    first.tell.pass({ to: second, left: 100 });
    await system.drain(60_000);
    const handled = ['n1', 'n2'].map((node) => system.counters().get(node)?.ended);
    expect([handled, dead(system)]).toEqual([[50, 50], 0]);
  });

  it('does not wait for periodic timers, or for their messages to other nodes', async () => {
    await using run = await running({ nodes: 2 });
    const { system } = run;
    const to = await system.spawn(Drummer, { period: 1 }, { node: 'n1' });
    for (const node of ['main', 'n2']) await system.spawn(Drummer, { period: 50, to }, { node });
    await system.drain(20_000);
    expect(run.log.filter(({ text }) => text?.includes('the drain timed out'))).toEqual([]);
  });
});
