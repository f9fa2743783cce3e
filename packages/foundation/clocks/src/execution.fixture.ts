/** Generates random executions of local, send and receive events, with their true happened-before relation. */
import { clonePlain, type NodeId, nodeId, type Ticks } from '@troupe/protocol';
import { Random } from '@troupe/protocol/testing';
import type { Clock } from './clock.ts';

export interface Happening<State, Stamp> {
  readonly node: NodeId;
  readonly stamp: Stamp;
  /** The local time. `time` is the true time. */
  readonly now: number;
  readonly time: number;
  /** The indices of all events that happened before this one. */
  readonly past: ReadonlySet<number>;
  /** A copy of the clock's state after the event. */
  readonly state: State;
}

export interface ExecutionOptions<State> {
  readonly seed: number;
  readonly nodes?: number;
  readonly events?: number;
  /** Returns a node's local time at a given true time. */
  readonly physical?: (node: number, time: number) => number;
  /** Called after each event. */
  readonly after?: (state: State, node: NodeId) => void;
}

interface InFlight<Stamp> {
  readonly to: number;
  readonly stamp: Stamp;
  readonly from: number;
}

/** Runs a random execution. Some messages never arrive. Throws if the clock rejects a timestamp. */
export function execute<State, Stamp>(
  clock: Clock<State, Stamp>,
  { seed, nodes = 4, events = 60, physical = (_node, time) => time, after }: ExecutionOptions<State>,
): Happening<State, Stamp>[] {
  const random = new Random(seed);
  const ids = Array.from({ length: nodes }, (_, index) => nodeId(`n${index + 1}`));
  const states = ids.map((id) => clock.init(id));
  const latest: (number | undefined)[] = ids.map(() => undefined);
  const inFlight: InFlight<Stamp>[] = [];
  const happened: Happening<State, Stamp>[] = [];
  for (let time = 1; happened.length < events; time += random.below(4)) {
    const at = random.below(nodes);
    const state = states[at] as State;
    const now = Math.max(0, Math.floor(physical(at, time))) as Ticks;
    const arrival = inFlight.findIndex(({ to }) => to === at);
    const past = new Set<number>();
    const addPast = (event: number | undefined) => {
      if (event === undefined) return;
      past.add(event);
      for (const earlier of happened[event]?.past ?? []) past.add(earlier);
    };
    addPast(latest[at]);
    let stamp: Stamp;
    if (arrival >= 0 && random.below(3) > 0) {
      const [message] = inFlight.splice(arrival, 1) as [InFlight<Stamp>];
      const refusal = clock.refusal(state, message.stamp, now);
      if (refusal !== undefined) throw new Error(`refused: ${refusal}`);
      addPast(message.from);
      stamp = clock.receive(state, message.stamp, now);
    } else {
      stamp = clock.tick(state, now);
      if (random.below(2) === 0) inFlight.push({ to: random.below(nodes), stamp, from: happened.length });
    }
    latest[at] = happened.length;
    happened.push({ node: ids[at] as NodeId, stamp, now, time, past, state: clonePlain(state) });
    after?.(state, ids[at] as NodeId);
  }
  return happened;
}

/** Counts, per node, the events in this event's causal past, including the event itself. */
export function seenBy<State, Stamp>(
  happened: readonly Happening<State, Stamp>[],
  { node, past }: Happening<State, Stamp>,
): ReadonlyMap<NodeId, number> {
  const counts = new Map([[node, 1]]);
  for (const event of past) {
    const of = (happened[event] as Happening<State, Stamp>).node;
    counts.set(of, (counts.get(of) ?? 0) + 1);
  }
  return counts;
}

/** Yields every ordered pair of distinct events, and whether the first happened before the second. */
export function* pairs<State, Stamp>(
  happened: readonly Happening<State, Stamp>[],
): Generator<[Happening<State, Stamp>, Happening<State, Stamp>, boolean]> {
  for (const [i, e] of happened.entries())
    for (const [j, f] of happened.entries()) if (i !== j) yield [e, f, f.past.has(i)];
}
