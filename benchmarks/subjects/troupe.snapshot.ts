/** Measures `system.snapshot()` and its effect on running actors. Messages found in the snapshot count as handled. */
import { setTimeout as wait } from 'node:timers/promises';
import { createSystem, type RefOf, type System } from 'troupe';
import { decodeSnapshot, encodeSnapshot, messagesNotBegun, type SystemSnapshot } from 'troupe/snapshot';
import type { Bench } from '../harness/outcome.ts';
import { type Rows, type Saver, savedValues } from '../workloads/saved-values.ts';
import {
  ACTORS,
  EVERY_MILLISECONDS,
  IN_FLIGHT,
  LARGE_ENTRIES,
  LOAD_ACTORS,
  LOAD_NODES,
  LOAD_TOKENS,
  MANY_ACTORS,
  NODES,
  PEERS,
  SIZE_ACTORS,
  SIZE_NODES,
} from '../workloads/snapshot.ts';
import type { Prepare } from './subject.ts';
import { Builder, Holder, Large, Metronome, type PlayerRef, type Seen } from './troupe.snapshot.actors.ts';

export const snapshot: Readonly<Record<string, Prepare>> = {
  'under-load': underLoad,
  'beside-large': besideLarge,
  'beside-many': besideMany,
  ...savedValues(inActors),
  ...byName(ACTORS, 'actors', (name, actors) => sized(name, SIZE_NODES, actors, 0)),
  ...byName(NODES, 'nodes', (name, nodes) => sized(name, nodes, SIZE_ACTORS, 0)),
  ...byName(IN_FLIGHT, 'in-flight', (name, messages) => sized(name, SIZE_NODES, SIZE_ACTORS, messages)),
};

/** Periods per sample with snapshots. There are as many without. */
const PERIODS = 2;
/**
 * Machine speed varies between seconds by more than a snapshot costs. So periods are short, snapshots are frequent, and
 * the cost is scaled to one snapshot per second.
 */
const PERIOD_MILLISECONDS = 300;
const SNAPSHOTS_A_PERIOD = 2;
/** Warm-up snapshots, enough for V8 to optimize the copying code. */
const SNAPSHOTS_BEFORE = 40;
/** Fewer are needed when each snapshot copies a lot. */
const FEW_BEFORE = 5;
/** A long timeout for a system that is starting or under full load. */
const PATIENT = { timeout: 60_000 };

function byName(sizes: readonly number[], of: string, prepare: (name: string, size: number) => Promise<Bench>) {
  const named = sizes.map((size) => [`${of}-${size}`, size] as const);
  return Object.fromEntries(named.map(([name, size]) => [name, () => prepare(name, size)]));
}

/** Spawns the players, and returns them interleaved by node. */
async function players(system: System, count: number): Promise<PlayerRef[]> {
  const nodes = system.nodes.slice(1);
  const each = count / nodes.length;
  const builders = await Promise.all(nodes.map((node) => system.spawn(Builder, undefined, { node })));
  const built = await Promise.all(
    builders.map((builder, at) => builder.ask.build({ first: at * each, count: each }, PATIENT)),
  );
  const all = built.flat();
  await Promise.all(builders.map((builder) => builder.ask.connect({ all, peers: PEERS }, PATIENT)));
  return all;
}

const tokens = (taken: SystemSnapshot): number =>
  [...messagesNotBegun(taken)].filter(({ kind }) => kind === 'pass').length;

/** The measurements of all threads, either with or without snapshots. */
class Observed {
  rate = 0;
  private pause = 0;
  private pauseCpu = 0;

  add(seen: readonly Seen[]): void {
    for (const { hops, during, pause, pauseCpu } of seen) {
      this.rate += (hops * 1_000) / during / PERIODS;
      this.pause = Math.max(this.pause, pause);
      this.pauseCpu = Math.max(this.pauseCpu, pauseCpu);
    }
  }

  figures(suffix: string): Record<string, number> {
    return {
      [`under-load-pause${suffix}`]: this.pause,
      [`under-load-pause-cpu${suffix}`]: this.pauseCpu,
    };
  }
}

async function underLoad(): Promise<Bench> {
  const system = await createSystem({ nodes: LOAD_NODES });
  const all = await players(system, LOAD_ACTORS);
  const nodes = system.nodes.slice(1);
  const metronomes = await Promise.all(nodes.map((node) => system.spawn(Metronome, undefined, { node })));
  for (let number = 0; number < LOAD_TOKENS; number++) all[(number * 7) % all.length]!.tell.pass({ number, hops: 0 });
  const read = () => Promise.all(metronomes.map((metronome) => metronome.ask.read(undefined, PATIENT)));
  await wait(EVERY_MILLISECONDS);
  for (let before = 0; before < SNAPSHOTS_BEFORE; before++) await system.snapshot(PATIENT);
  return {
    async run(sent) {
      const [within, without] = [new Observed(), new Observed()];
      const times: number[] = [];
      let taken: SystemSnapshot | undefined;
      const started = performance.now();
      await read();
      // This order cancels out any linear drift in speed.
      let during = 0;
      for (const snapshots of [0, SNAPSHOTS_A_PERIOD, SNAPSHOTS_A_PERIOD, 0]) {
        const began = performance.now();
        const end = wait(PERIOD_MILLISECONDS);
        for (let number = 0; number < snapshots; number++) {
          const due = wait(PERIOD_MILLISECONDS / snapshots);
          const asked = performance.now();
          taken = await system.snapshot(PATIENT);
          times.push(performance.now() - asked);
          await due;
        }
        await end;
        (snapshots > 0 ? within : without).add(await read());
        if (snapshots > 0) during += performance.now() - began;
      }
      const lost = ((1 - within.rate / without.rate) * during) / times.length;
      const share = 1 - lost / EVERY_MILLISECONDS;
      const figures = {
        'under-load': share * without.rate,
        'under-load-share': 100 * share,
        'under-load-snapshot': Math.max(...times),
        ...within.figures(''),
        ...without.figures('-without'),
      };
      return { sent, handled: tokens(taken!), milliseconds: performance.now() - started, figures };
    },
    close: () => system.close({ discard: true }),
  };
}

/** Returns a function that measures the longest pause of an actor on `n1` while `during` runs. */
async function pauses(system: System): Promise<(during: () => Promise<unknown>) => Promise<number>> {
  const metronome = await system.spawn(Metronome, undefined, { node: 'n1' });
  for (let before = 0; before < FEW_BEFORE; before++) await system.snapshot(PATIENT);
  return async (during) => {
    await metronome.ask.read(undefined, PATIENT);
    await during();
    return (await metronome.ask.read(undefined, PATIENT)).pause;
  };
}

async function besideMany(): Promise<Bench> {
  const system = await createSystem({ nodes: 1 });
  await players(system, MANY_ACTORS);
  const longest = await pauses(system);
  return {
    async run() {
      const started = performance.now();
      const without = await longest(() => wait(EVERY_MILLISECONDS));
      let taken: SystemSnapshot | undefined;
      const within = await longest(async () => {
        taken = await system.snapshot(PATIENT);
      });
      const figures = { 'beside-many-pause': within, 'beside-many-pause-without': without };
      const handled = taken!.actors.filter(({ definition }) => definition.endsWith('#SnapshotPlayer')).length;
      return { sent: MANY_ACTORS, handled, milliseconds: performance.now() - started, figures };
    },
    close: () => system.close({ discard: true }),
  };
}

async function besideLarge(): Promise<Bench> {
  const system = await createSystem({ nodes: 1 });
  const large = await system.spawn(Large, LARGE_ENTRIES, { node: 'n1', name: 'large' });
  const longest = await pauses(system);
  return {
    async run(sent) {
      const started = performance.now();
      const without = await longest(() => wait(EVERY_MILLISECONDS));
      let isTaking = true;
      let own = 0;
      const taking = system.snapshot(PATIENT).finally(() => {
        isTaking = false;
      });
      const asking = (async () => {
        while (isTaking) {
          const asked = performance.now();
          await large.ask.size(undefined, PATIENT);
          own = Math.max(own, performance.now() - asked);
        }
      })();
      const within = await longest(() => Promise.all([taking, asking]));
      const figures = {
        'beside-large-pause': within,
        'beside-large-pause-own': own,
        'beside-large-pause-without': without,
      };
      const handled = (await taking).actors.filter(({ name }) => name === 'large').length;
      return { sent, handled, milliseconds: performance.now() - started, figures };
    },
    close: () => system.close({ discard: true }),
  };
}

/** The actors run on the main thread, as the peers' work does, so that a restore does not include starting threads. */
async function inActors(all: Rows[]): Promise<Saver> {
  const system = await createSystem({ nodes: 'inline' });
  for (const [at, rows] of all.entries())
    await (await system.spawn(Holder, undefined, { name: `${at}` })).ask.set(rows);
  return {
    save: async () => encodeSnapshot(await system.snapshot(PATIENT)),
    async load(bytes) {
      const restored = await createSystem({ nodes: 'inline', restore: decodeSnapshot(bytes) });
      return {
        async count() {
          await using _ = restored;
          let count = 0;
          for (const at of all.keys())
            count += (await (await restored.whereis<RefOf<typeof Holder>>(`${at}`))?.ask.size()) ?? 0;
          return count;
        },
      };
    },
    close: () => system.close({ discard: true }),
  };
}

async function sized(name: string, nodes: number, actors: number, messages: number): Promise<Bench> {
  const system = await createSystem({ nodes });
  const all = await players(system, actors);
  if (messages > 0) {
    const holders = all.filter((_, at) => at % (actors / 1_000) === 0);
    for (const holder of holders) holder.tell.rest();
    for (let number = 0; number < messages; number++) {
      const holder = holders[number % holders.length]!;
      await holder.room();
      holder.tell.pass({ number, hops: 0 });
    }
  }
  return {
    async run() {
      const started = performance.now();
      const taken = await system.snapshot(PATIENT);
      const milliseconds = performance.now() - started;
      const sent = actors + messages;
      const handled =
        taken.actors.filter(({ definition }) => definition.endsWith('#SnapshotPlayer')).length + tokens(taken);
      const figures = {
        [name]: milliseconds,
        [`${name}-bytes`]: encodeSnapshot(taken, { allowSuspended: true }).length,
      };
      return { sent, handled, milliseconds, figures };
    },
    close: () => system.close({ discard: true }),
  };
}
