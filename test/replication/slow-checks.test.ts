/** The checks of a state that takes long to restore or to hash. They need a real clock, which passes while they compute. */
import { deriveKeys } from '@troupe/pbft/internal';
import { createSystem, registerClass } from 'troupe';
import { defineReplicated, replicated } from 'troupe/compose';
import * as paxos from 'troupe/paxos';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';
import { describe, expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { sampleMatrix } from '../matrix.ts';
import { replicas } from '../simulate.ts';
import { until } from '../until.ts';

sampleMatrix();

const keys = deriveKeys({ nodes: [...'abcd'] }, 'test');
const newSystem = () => createSystem({ nodes: 'inline', logLevel: 'fatal' });

type State = { total: number; cache?: number };
const bank = { fee: 0, hasCache: false, blockingRestores: 0, meanwhile: async (): Promise<unknown> => undefined };
const machine: raft.StateMachine<State, number, null, number, number> = {
  create: () => ({ total: 0 }),
  apply(state, amount) {
    if (bank.hasCache) state.cache = amount;
    return (state.total += amount - bank.fee);
  },
  query: ({ total }) => total,
  snapshot: ({ total }) => raft.plainToBytes({ total }),
  restore(bytes) {
    bank.blockingRestores++;
    return raft.plainFromBytes(bytes) as State;
  },
  // It ends only if the thread does other work between its steps.
  *restoreInTurns(bytes) {
    let isDone = false;
    setImmediate(() => void bank.meanwhile().finally(() => (isDone = true)));
    for (const end = performance.now() + 10_000; !isDone; yield)
      if (performance.now() > end) return machine.restore(bytes);
    return raft.plainFromBytes(bytes) as State;
  },
};
export const OnRaft = raft.defineRaft(import.meta, 'OnRaft', machine);
export const OnPaxos = paxos.definePaxos(import.meta, 'OnPaxos', machine);
export const OnPbft = pbft.definePbft(import.meta, 'OnPbft', machine);

describe.each(['raft', 'paxos', 'pbft'] as const)('a machine that restores in turns on %s', (engine) => {
  async function start(directory: string) {
    const system = await newSystem();
    const options = {
      nodes: replicas([...(engine === 'pbft' ? 'abcd' : 'a')], 'main'),
      storage: { directory, create: true },
    };
    const starts = {
      raft: () => raft.start(system, { ...options, machine: OnRaft }),
      paxos: () => paxos.start(system, { ...options, machine: OnPaxos }),
      pbft: () => pbft.start(system, { ...options, machine: OnPbft, keys }),
    };
    return { system, handle: await starts[engine]() };
  }

  it.each([
    ['a plain state', false, false],
    ['a cache', true, false],
    ['a command during the check', false, true],
  ])('keeps its past across a stop and an edit, with %s', async (_, hasCache, writesMeanwhile) => {
    const directory = testDirectory();
    Object.assign(bank, { fee: 0, hasCache, blockingRestores: 0, meanwhile: async () => {} });
    const first = await start(directory);
    await first.handle.propose(100);
    let write: Promise<unknown> | undefined;
    if (writesMeanwhile) bank.meanwhile = () => (write ??= first.handle.propose(20));
    await first.system[Symbol.asyncDispose]();
    expect(bank.blockingRestores).toBe(0);

    bank.fee = 5;
    const second = await start(directory);
    await using _system = second.system;
    expect(await second.handle.read(null)).toBe(writesMeanwhile ? 120 : 100);
  });
});

const snapshots = { running: 0, runningMax: 0, onBegun: (): unknown => undefined };
export const OneAtATime = raft.defineRaft(import.meta, 'OneAtATime', {
  ...machine,
  *snapshotInTurns(state: State) {
    const bytes = machine.snapshot(state);
    snapshots.runningMax = Math.max(snapshots.runningMax, ++snapshots.running);
    try {
      snapshots.onBegun();
      for (const end = performance.now() + 100; performance.now() < end;) yield;
      return [bytes];
    } finally {
      snapshots.running--;
    }
  },
});

it('never overlaps the check of a stop with another snapshot of the machine', async () => {
  Object.assign(bank, { fee: 0, hasCache: true, meanwhile: async () => {} });
  const options = { machine: OneAtATime, nodes: { a: 'main' }, storage: { directory: testDirectory(), create: true } };
  const first = await newSystem();
  const handle = await raft.start(first, options);
  await handle.propose(100);
  let other: Promise<unknown> | undefined;
  snapshots.onBegun = () => (other ??= new Promise(setImmediate).then(() => handle.takeSnapshot('a')));
  await first[Symbol.asyncDispose]();
  await other;
  expect(snapshots).toMatchObject({ running: 0, runningMax: 1 });

  bank.fee = 5;
  await using second = await newSystem();
  expect(await (await raft.start(second, options)).read(null)).toBe(100);
});

const SLOW_ROWS = 200;
const encoded = new Set<number>();
class SlowRow {
  readonly id: number;
  constructor(id: number) {
    this.id = id;
  }
}
registerClass('slow-checks/SlowRow', SlowRow, {
  encode({ id }) {
    encoded.add(id);
    for (const end = performance.now() + 20; performance.now() < end;);
    return id;
  },
  decode: (id) => new SlowRow(id),
});
const table = replicated({
  init: () => ({ pages: [] as unknown[][] }),
  on: {
    fill(state) {
      state.pages = Array.from({ length: SLOW_ROWS }, (_, id) => [new SlowRow(id), ...new Array(4_096).fill(id)]);
    },
    touch() {},
  },
});
export const BroadcastTable = defineReplicated(import.meta, 'BroadcastTable', table, 'broadcast');
export const PbftTable = defineReplicated(import.meta, 'PbftTable', table, 'pbft');

it.each(['broadcast', 'pbft'])('runs a call on %s without waiting for a whole sample of the state', async (engine) => {
  encoded.clear();
  await using system = await newSystem();
  const { ask } =
    engine === 'pbft'
      ? await PbftTable.start(system, { nodes: replicas([...'abcd'], 'main'), storage: 'memory', keys })
      : await BroadcastTable.start(system, { nodes: { a: 'main' }, storage: 'memory' });
  await ask.fill();
  await until(() => encoded.size > 0);
  await ask.touch();
  expect(encoded.size).toBeLessThan(SLOW_ROWS);
});
