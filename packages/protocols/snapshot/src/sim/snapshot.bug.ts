/** Injected bugs in global snapshots, which the simulator must find. */
import type { Effects, NodeId } from '@troupe/protocol';
import { type Mutation, mutate } from '@troupe/protocol/testing';
import type { InjectedBug } from '@troupe/sim';
import { RULES, type SnapshotRules } from '../core/testing/index.ts';
import { type SnapshotState, withSnapshots } from '../index.ts';
import type { SnapshotObserved, TransfersWithSnapshots } from './snapshot.ts';
import { transfers } from './transfers.ts';

type Bug = InjectedBug<TransfersWithSnapshots, SnapshotObserved>;
type Out = Effects<TransfersWithSnapshots>;

export const bugs: readonly Bug[] = [
  {
    id: 'snapshot-1',
    what: 'channels that reorder messages are treated as FIFO',
    inject: (simulation) => ({
      ...simulation,
      faults: { ...simulation.faults, links: { ...simulation.faults?.links, fifo: false } },
    }),
  },
  mutated('snapshot-2', 'a marker is sent after a later message on its channel', lateMarkers('after the next message')),
  ruled('snapshot-3', 'the channel of the first marker keeps being recorded, as if another marker were due', {
    isFirstChannelClosed: () => false,
  }),
  ruled('snapshot-4', 'all snapshots share one recording', { keyOf: () => 'the one' }),
  ruled('snapshot-5', 'a node reuses the state recorded for one snapshot in a concurrent snapshot', {
    recordsAgain: ({ recordings }) => recordings.size === 0,
  }),
  ruled('snapshot-6', 'an initiator gives all its snapshots the same id', { nextId: ({ self }) => `${self}/0/0` }),
  ruled('snapshot-7', 'a node without inbound channels waits for a marker before it finishes', {
    isDoneAtOnce: () => false,
  }),
  ruled('snapshot-8', 'a snapshot omits nodes that the initiator’s markers cannot reach', {
    toBeBegun: () => [],
    expectedParts: ({ topology: { nodes, unreachable } }) => nodes.filter((node) => !unreachable.includes(node)),
  }),
  mutated(
    'snapshot-9',
    'a node handles an event between recording its state and sending its markers',
    lateMarkers('after the next event'),
  ),
  ruled('snapshot-10', 'the recorded state is not copied and keeps changing', { copy: (state) => state }),
  ruled('snapshot-11', 'a node’s messages to itself, its timers and effects waiting for its disk are omitted', {
    recordsItself: () => false,
  }),
  ruled('snapshot-12', 'a snapshot continues although a node restarted during it', {
    mindsRestarts: () => false,
  }),
];

function ruled(id: string, what: string, wrong: Partial<SnapshotRules>): Bug {
  const core = withSnapshots(transfers, { ...RULES, ...wrong });
  return { id, what, inject: (simulation) => ({ ...simulation, core }) };
}

function mutated(id: string, what: string, mutation: Mutation<TransfersWithSnapshots>): Bug {
  return { id, what, inject: (simulation) => ({ ...simulation, core: mutate(simulation.core, mutation) }) };
}

interface HeldMarker {
  readonly to: NodeId;
  readonly marker: TransfersWithSnapshots['Message'];
  /** Whether the event that produced the marker has finished. */
  isDue: boolean;
}

/** Delays markers, at most until the end of the next event. */
function lateMarkers(until: 'after the next message' | 'after the next event'): Mutation<TransfersWithSnapshots> {
  const held = new WeakMap<SnapshotState, HeldMarker[]>();
  const of = (state: SnapshotState): HeldMarker[] => {
    const markers = held.get(state) ?? [];
    held.set(state, markers);
    return markers;
  };
  return {
    out: (out, state) => ({
      send(to, message, after) {
        if (message.kind === 'marker') {
          of(state).push({ to, marker: message, isDue: false });
          return;
        }
        send(out, to, message, after);
        if (until === 'after the next message') release(out, of(state), (marker) => marker.to === to);
      },
    }),
    after(_event, state, out) {
      const markers = of(state);
      release(out, markers, ({ isDue }) => isDue);
      for (const marker of markers) marker.isDue = true;
    },
  };
}

function release(out: Out, markers: HeldMarker[], isReleased: (marker: HeldMarker) => boolean): void {
  const released = markers.filter(isReleased);
  markers.splice(0, markers.length, ...markers.filter((marker) => !isReleased(marker)));
  for (const { to, marker } of released) out.send(to, marker);
}

function send(out: Out, ...[to, message, after]: Parameters<Out['send']>): void {
  if (after === undefined) out.send(to, message);
  else out.send(to, message, after);
}
