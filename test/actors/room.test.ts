/** A tell after `room()` is accepted, each producer's order holds, and a stop that discards work interrupts the wait. */

import * as fc from 'fast-check';
import { createSystem, type System } from 'troupe';
import { nats } from 'troupe/nats';
import { expect, it } from 'vitest';
import { allUp, delays, replicas, simulateActors, simulateProcesses } from '../simulate.ts';
import { type Plan, Producer, produce, reports, Sink, type SinkRef, written } from './fixtures/producers.ts';

const node = fc.constantFrom('main', 'n1', 'n2');
const producer = fc.record({
  node: fc.oneof(node, fc.constant('outside')),
  rows: fc.array(fc.record({ isBusy: fc.boolean(), pause: fc.constantFrom(0, 0, 0, 1, 3) }), {
    minLength: 1,
    maxLength: 12,
    size: 'max',
  }),
  isAwaited: fc.boolean(),
  stop: fc.oneof(
    fc.constant({}),
    fc.record({ row: fc.nat(11) }),
    fc.record({ after: fc.integer({ min: 1, max: 30 }) }),
  ),
});
const program = fc.record({
  seed: fc.nat(),
  delayMax: fc.constantFrom(0, 1, 5),
  sink: fc.record({
    node,
    delay: fc.constantFrom(0, 1, 4),
    capacity: fc.integer({ min: 1, max: 5 }),
    overflow: fc.constantFrom('block', 'fail', 'drop-newest', 'drop-oldest', 'coalesce'),
  }),
  producers: fc.array(producer, { minLength: 1, maxLength: 4 }),
});
type Program = typeof program extends fc.Arbitrary<infer T> ? T : never;
type Sleep = (ms: number) => Promise<unknown>;

async function spawnSink(system: System, { sink: { node, delay, capacity, overflow } }: Program): Promise<SinkRef> {
  reports.clear();
  written.length = 0;
  return await system.spawn(Sink, delay, { node, mailbox: { capacity, overflow }, offer: 'sink' });
}

async function runProducers(system: System, { producers, sink: options }: Program, sink: SinkRef, sleep: Sleep) {
  const run = async ({ node, rows, isAwaited, stop }: Program['producers'][number], producer: number) => {
    // A single producer can fill the empty mailbox without asking.
    const unchecked = producers.length === 1 ? options.capacity : 0;
    const stopAt = 'row' in stop && node !== 'outside' ? unchecked + stop.row : undefined;
    const plan: Plan = { producer, rows, isAwaited, unchecked, stopAt };
    if (node === 'outside') return await produce(plan, sink, { kernel: system.kernel, sleep });
    const actor = await system.spawn(Producer, plan, { node });
    actor.ask.produce(sink, { timeout: 60_000 }).catch(() => {});
    if (!('after' in stop)) return;
    await sleep(20 + stop.after);
    await system.stop(actor, { discard: true });
  };
  await Promise.all(producers.map(run));
  await sleep(2_000);
}

function check({ producers }: Program): void {
  for (const [at, { rows }] of producers.entries()) {
    const { sent, late, errors, hasStopped } = reports.get(at) ?? expect.unreachable('the producer did not start');
    const own = written.filter(([producer]) => producer === at).map(([, row]) => row);
    expect(own, `the rows of producer ${at}`).toEqual([...Array(sent).keys()]);
    expect(late, `the rows that producer ${at} sent after its stop`).toBe(0);
    expect(errors.filter((code) => code !== 'TROUPE_STOPPED')).toEqual([]);
    if (!hasStopped) expect({ sent, errors }).toEqual({ sent: rows.length, errors: [] });
  }
}

it('holds for any producers, placements, overflow rules, busy threads and stops', async () => {
  const holds = async (program: Program): Promise<void> => {
    await simulateActors({ nodes: 2, seed: program.seed, faults: delays(program.delayMax) }, async (system, world) => {
      await runProducers(system, program, await spawnSink(system, program), (ms) => world.sleep(ms));
      check(program);
    });
  };
  await fc.assert(fc.property(program, holds), { numRuns: 200 });
});

it('holds for a consumer in another process', async () => {
  const main = ({ name }: { name: string }): Promise<System> => {
    const cluster = nats({ servers: 'broker:4222', name: 'rows', process: name });
    return createSystem({ cluster, definitions: [Sink], nodes: 2 });
  };
  const holds = async (program: Program): Promise<void> => {
    await simulateProcesses({ processes: replicas(['a', 'b'], main), seed: program.seed }, async (world) => {
      await allUp(world);
      await world.call('a', (system) => spawnSink(system, program));
      await world.sleep(1_000);
      await world.call('b', async (system) => {
        const [sink] = (await system.find('sink')) as unknown as SinkRef[];
        await runProducers(
          system,
          program,
          sink as SinkRef,
          (ms) => new Promise((end) => system.kernel.timers.after(ms, () => end(0))),
        );
      });
      check(program);
    });
  };
  await fc.assert(fc.property(program, holds), { numRuns: 10 });
});
