/** Troupe's PBFT with one worker thread per replica. The handles are in the main thread. */

import { createSystem, type OwnedRef } from 'troupe';
import { attach, generateKeys, KeyValueStore, start } from 'troupe/pbft';
import type { Bench } from '../harness/outcome.ts';
import { commandBench, PARTIES_CLIENTS_LOAD, PBFT_LOADS, type PbftLoad } from '../workloads/pbft.ts';
import { type RealStore, realStoreBenches, realStoreOf } from '../workloads/real-store.ts';
import type { Prepare } from './subject.ts';
import { largeTable } from './troupe.large-table.ts';
import { memberChange } from './troupe.member-change.ts';
import { QuickTally, Store, Tally } from './troupe.pbft.machines.ts';
import { parties } from './troupe.pbft.parties.ts';

export const pbft: Readonly<Record<string, Prepare>> = {
  ...Object.fromEntries(PBFT_LOADS.map((load) => [load.name, () => commands(load)])),
  'parties-256': () => parties('tls'),
  'parties-64-clients': () => parties('tls', PARTIES_CLIENTS_LOAD),
  ...realStoreBenches(realStore),
  'large-table': () => largeTable('pbft'),
  'member-change': () => memberChange('pbft'),
  'view-change': viewChange,
};

async function commands(load: PbftLoad): Promise<Bench> {
  const system = await createSystem({ nodes: load.replicas, logLevel: 'error' });
  const nodes = system.nodes.slice(1);
  const options = { machine: Tally, keys: generateKeys({ nodes }), authentication: load.authentication };
  const handles = [await start(system, { ...options, nodes, storage: 'memory' })];
  while (handles.length < load.handles) handles.push(await attach(system, options));
  const proposers = handles.map((handle) => (command: string) => handle.propose(command));
  return commandBench(load, proposers, () => system[Symbol.asyncDispose]());
}

async function realStore(): Promise<RealStore> {
  const system = await createSystem({ nodes: 4, logLevel: 'error' });
  const handle = await start(system, { machine: Store, nodes: system.nodes.slice(1), storage: 'memory' });
  return realStoreOf(new KeyValueStore(handle), () => system[Symbol.asyncDispose]());
}

async function viewChange(): Promise<Bench> {
  const system = await createSystem({ nodes: 4, logLevel: 'error' });
  return {
    close: () => system[Symbol.asyncDispose](),
    async run(count) {
      await using handle = await start(system, {
        machine: QuickTally,
        nodes: system.nodes.slice(1),
        storage: 'memory',
      });
      for (let warm = 0; warm < 50; warm++) await handle.propose('');
      let suspected: number | undefined;
      handle.watch(({ indication }) => {
        if (indication.kind === 'view-change-started') suspected ??= performance.now();
      });
      const primary = await system.whereis<OwnedRef<unknown>>(`${handle.name}/${handle.leader}`);
      if (primary !== undefined) await system.stop(primary);
      const started = performance.now();
      const total = await handle.propose('');
      const ended = performance.now();
      const figures = { 'view-change': ended - started, 'view-change-protocol': ended - (suspected ?? started) };
      const handled = total === 51 && suspected !== undefined ? count : 0;
      return { sent: count, handled, milliseconds: ended - started, figures };
    },
  };
}
