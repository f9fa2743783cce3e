/** The actors of the snapshot benchmarks. Worker threads import this module by its URL. */
import { defineActor, type Ref } from 'troupe';
import type { Rows } from '../workloads/saved-values.ts';

interface PlayerProtocol {
  meet(peers: readonly Ref<PlayerProtocol>[]): void;
  pass(token: Token): void;
  rest(): void;
}

export interface Token {
  readonly number: number;
  readonly hops: number;
}

/** A thread's measurements since the previous read. Times are in milliseconds. */
export interface Seen {
  readonly hops: number;
  readonly during: number;
  /** The longest gap between two metronome beats, in elapsed time and in thread CPU time. */
  readonly pause: number;
  readonly pauseCpu: number;
}

const node = { hops: 0, since: 0, beatAt: 0, pause: 0, cpuAt: 0, pauseCpu: 0 };

function threadCpu(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1_000;
}

/** An actor with a few hundred bytes of state. */
export const Player = defineActor(import.meta, 'SnapshotPlayer', {
  init: (number: number) => ({
    number,
    name: `player ${number}`,
    balance: 100,
    last: [0, 0, 0, 0],
    peers: [] as readonly Ref<PlayerProtocol>[],
  }),
  on: {
    meet(state, peers: readonly Ref<PlayerProtocol>[]) {
      state.peers = peers;
    },
    pass(state, { number, hops }: Token, ctx) {
      node.hops++;
      state.last[hops & 3] = number;
      state.peers[Math.trunc(ctx.random() * state.peers.length)]!.tell.pass({ number, hops: hops + 1 });
    },
    /** Blocks the actor, so that later messages stay queued. */
    async rest(_state, _payload: undefined, ctx) {
      await ctx.sleep(1_000_000_000);
    },
  },
  mailbox: { capacity: 100_000 },
});

export type PlayerRef = Ref<PlayerProtocol>;

export const Large = defineActor(import.meta, 'SnapshotLarge', {
  init: (entries: number) => ({
    items: new Map(Array.from({ length: entries }, (_, id) => [id, { id, name: `item ${id}` }] as const)),
  }),
  on: { size: ({ items }) => items.size },
});

export const Holder = defineActor(import.meta, 'SnapshotHolder', {
  init: () => ({ rows: {} as Rows }),
  on: { set: (state, rows: Rows) => void (state.rows = rows), size: ({ rows }) => Object.keys(rows).length },
});

/**
 * Measures pauses with a 1 ms timer. An actor that was always busy would take half the thread and distort the results.
 */
export const Metronome = defineActor(import.meta, 'SnapshotMetronome', {
  init: (_?: undefined) => ({}),
  hooks: {
    started(_state, ctx) {
      ctx.every(1, 'beat');
    },
  },
  on: {
    beat() {
      const now = performance.now();
      const cpu = threadCpu();
      if (node.beatAt > 0) {
        node.pause = Math.max(node.pause, now - node.beatAt);
        node.pauseCpu = Math.max(node.pauseCpu, cpu - node.cpuAt);
      }
      node.beatAt = now;
      node.cpuAt = cpu;
    },
    read(): Seen {
      const { hops, since, pause, pauseCpu } = node;
      Object.assign(node, { hops: 0, since: performance.now(), pause: 0, pauseCpu: 0 });
      return { hops, during: node.since - since, pause, pauseCpu };
    },
  },
});

/** Spawns and connects the players on its node, then drops their refs so that its own state stays small. */
export const Builder = defineActor(import.meta, 'SnapshotBuilder', {
  init: (_?: undefined) => ({ players: [] as PlayerRef[] }),
  on: {
    async build(state, { first, count }: { readonly first: number; readonly count: number }, ctx) {
      for (let at = 0; at < count; at++) state.players.push((await ctx.spawn(Player, first + at)) as PlayerRef);
      return state.players;
    },
    connect(state, { all, peers }: { readonly all: readonly PlayerRef[]; readonly peers: number }, ctx) {
      for (const player of state.players.splice(0))
        player.tell.meet(Array.from({ length: peers }, () => all[Math.trunc(ctx.random() * all.length)]!));
    },
  },
});
