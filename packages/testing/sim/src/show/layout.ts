/**
 * Lays out a space-time diagram: lanes, rows, arrows and downtimes. Rows follow the order of events and are not
 * proportional to time. The terminal and SVG renderers draw this layout.
 */
import type { StateField, TracedEvent } from '../trace.ts';
import { type VectorClock, vectorClocks } from './causality.ts';
import { liesIn } from './lies.ts';
import { withoutRepeats } from './repeats.ts';
import { type StateChange, StateHistory, type StateStep } from './state-changes.ts';

/** An event and its position in the diagram. */
export interface Moment {
  readonly event: TracedEvent;
  /** `undefined` for a global event such as a partition. */
  readonly lane: number | undefined;
  readonly row: number;
  readonly clock: VectorClock | undefined;
  readonly changes: readonly StateChange[];
  /** The node's last known state after the event. */
  readonly state: readonly StateField[];
}

/** `missed`: the destination was down on arrival. `in flight`: the message had not arrived when the trace ended. */
export type Fate = 'received' | 'missed' | 'lost' | 'in flight';

export interface Arrow {
  /** The message id. */
  readonly id: number;
  readonly text: string;
  readonly fate: Fate;
  /** Indexes into `moments`, or `undefined` if that end is not in the diagram. */
  readonly from: number | undefined;
  readonly to: number | undefined;
  /** `undefined` if the sender is unknown. */
  readonly fromLane: number | undefined;
  readonly toLane: number;
}

/** The rows during which a node was down. `to` is `undefined` if it did not restart. */
export interface Downtime {
  readonly lane: number;
  readonly from: number;
  readonly to: number | undefined;
}

export interface SpaceTime {
  /** The node names, from left to right. */
  readonly lanes: readonly string[];
  /** The number of further nodes, which have no lane because of `LANES_MAX`. */
  readonly lanesLeftOut: number;
  readonly rows: number;
  readonly moments: readonly Moment[];
  readonly arrows: readonly Arrow[];
  /** The number of earlier messages omitted because of `ARROWS_MAX`. */
  readonly arrowsLeftOut: number;
  readonly downtimes: readonly Downtime[];
  /** The number of events omitted before the end of a long trace. */
  readonly leftOut: number;
  /** The number of events omitted because they repeat earlier events on the same node. */
  readonly repeats: number;
  /** The number of events omitted after the last one shown, not counting repeats. */
  readonly leftOutAfter: number;
  /** The number of nodes omitted because they did nothing but start. */
  readonly idle: number;
  /** The unit of event times. */
  readonly unit: string;
}

export interface LayoutOptions {
  readonly eventsMax: number;
  /** Which part of a long trace to show: the end (the default), or the beginning with repeats removed. */
  readonly shown?: 'beginning' | 'end';
  /** Whether to add the lies, crashes and restarts outside that part. */
  readonly keepsCauses?: boolean;
  readonly unit?: string | undefined;
}

/** More lanes would be unreadable. Messages to and from other nodes still appear in event text. */
const LANES_MAX = 64;
/** One event can send any number of messages. This limit keeps the page small enough for a browser. */
export const ARROWS_MAX = 50_000;
/** With up to this many nodes, idle ones are shown too. */
const IDLE_LANES_MAX = 8;
/** A shortened diagram keeps this many lies, and this many crashes and restarts. */
const CAUSES_MAX = 12;

export function layOut(
  trace: readonly TracedEvent[],
  { eventsMax, unit = 'tick', shown = 'end', keepsCauses = false }: LayoutOptions,
): SpaceTime {
  const telling = trace.filter(isVisible);
  const idle = idleIn(telling);
  const told = telling.filter(({ node }) => node === undefined || !idle.has(node));
  const names = lanesOf(told);
  const lanes = names.slice(0, LANES_MAX);
  const laneOf = new Map(lanes.map((name, lane) => [name, lane]));
  const clocks = vectorClocks(told, laneOf);
  const history = new StateHistory();
  // Include omitted events, because they supply the previous state for the first events shown.
  const steps = told.map((event) => history.take(event));
  const distinct = shown === 'beginning' && told.length > eventsMax ? withoutRepeats(told) : [...told.keys()];
  const window = shown === 'end' ? distinct.slice(-eventsMax) : distinct.slice(0, eventsMax);
  const places = keepsCauses && window.length < told.length ? withCauses(told, window, shown) : window;
  let row = -1;
  const moments = places.map((place, index): Moment => {
    const event = told[place] as TracedEvent;
    if (!(index > 0 && isQuietStart(event) && isQuietStart(told[places[index - 1] as number]))) row++;
    const lane = event.node === undefined ? undefined : laneOf.get(event.node);
    return { event, lane, row, clock: clocks[place], ...(steps[place] as StateStep) };
  });
  const first = places[0] ?? 0;
  const omitted = told.length - places.length;
  const repeats = omitted - new Set(distinct).difference(new Set(places)).size;
  const arrows = arrowsOf(moments, laneOf, arrivedOf(told));
  return {
    lanes,
    lanesLeftOut: names.length - lanes.length,
    rows: row + 1,
    moments,
    arrows: arrows.slice(-ARROWS_MAX),
    arrowsLeftOut: Math.max(0, arrows.length - ARROWS_MAX),
    downtimes: downtimesOf(told.slice(0, first), moments, laneOf),
    leftOut: (shown === 'end' ? omitted : 0) + (trace[0]?.index ?? 0),
    repeats,
    leftOutAfter: shown === 'end' ? 0 : omitted - repeats,
    idle: idle.size,
    unit,
  };
}

/** Adds the lies, crashes and restarts outside the window of a long trace, because they often cause the failure. */
function withCauses(events: readonly TracedEvent[], window: readonly number[], shown: 'beginning' | 'end'): number[] {
  const nearest = <T>(all: T[]): T[] => (shown === 'end' ? all.slice(-CAUSES_MAX) : all.slice(0, CAUSES_MAX));
  const causes = new Set(nearest(liesIn(events)).flatMap(({ sent, received }) => [sent, received]));
  // A node would seem to stay down if only some of its crashes and restarts were shown.
  const lives = events.filter(({ life }) => life !== undefined);
  if (causes.size > 0 || lives.length <= CAUSES_MAX) for (const event of lives) causes.add(event);
  const inWindow = new Set(window);
  return [...events.keys()].filter((index) => inWindow.has(index) || causes.has(events[index] as TracedEvent));
}

/** Hides client and simulator events unless they send or output something. */
function isVisible(event: TracedEvent): boolean {
  const isAside = event.node === undefined && event.kind !== 'fault';
  return !isAside || event.sent.length > 0 || event.told.length > 0;
}

/** Consecutive starts with no output share one row. */
function isQuietStart(event: TracedEvent | undefined): boolean {
  return event?.kind === 'start' && event.sent.length === 0 && event.told.length === 0;
}

/** In a large group, returns the nodes that only started, and neither did nor were sent anything. */
function idleIn(events: readonly TracedEvent[]): ReadonlySet<string> {
  const all = new Set(events.flatMap(({ node }) => node ?? []));
  if (all.size <= IDLE_LANES_MAX) return new Set();
  const idle = new Set(all);
  for (const event of events) {
    if (event.node !== undefined && !isQuietStart(event)) idle.delete(event.node);
    for (const { to } of event.sent) idle.delete(to);
  }
  return idle.size === all.size ? new Set() : idle;
}

/** Sorts node names in natural order, so that n2 comes before n10. */
function lanesOf(events: readonly TracedEvent[]): string[] {
  const names = new Set<string>();
  for (const { node, sent } of events) {
    if (node !== undefined) names.add(node);
    for (const { to } of sent) names.add(to);
  }
  const order = new Intl.Collator('en', { numeric: true });
  return [...names].sort((a, b) => order.compare(a, b) || (a < b ? -1 : 1));
}

type OpenArrow = { -readonly [K in keyof Arrow]: Arrow[K] };

function arrowsOf(
  moments: readonly Moment[],
  laneOf: ReadonlyMap<string, number>,
  arrived: ReadonlySet<number>,
): Arrow[] {
  const arrows: OpenArrow[] = [];
  const open = new Map<number, OpenArrow>();
  for (const [place, { event, lane }] of moments.entries()) {
    if (event.received !== undefined && lane !== undefined) {
      const fate = event.missed === true ? 'missed' : 'received';
      const arrow = open.get(event.received);
      if (arrow === undefined) arrows.push({ ...arriving(event, laneOf), fate, to: place, toLane: lane });
      else Object.assign(arrow, { to: place, fate });
    }
    for (const { id, to, text, fate, isSuspect } of event.sent) {
      const toLane = laneOf.get(to);
      if (toLane === undefined || lane === undefined) continue;
      const sent = {
        id,
        text: isSuspect ? `(Byzantine) ${text}` : text,
        from: place,
        to: undefined,
        fromLane: lane,
        toLane,
      };
      const arrow: OpenArrow = { ...sent, fate: fate === 'lost' ? 'lost' : arrived.has(id) ? 'received' : 'in flight' };
      arrows.push(arrow);
      if (fate !== 'lost') open.set(id, arrow);
    }
  }
  return arrows;
}

/** Returns the ids of all messages that arrived, including those whose arrival is not shown. */
function arrivedOf(events: readonly TracedEvent[]): Set<number> {
  return new Set(events.flatMap(({ received }) => received ?? []));
}

/** Returns the arrow for a message whose send event is not shown. */
function arriving({ received = -1, from, text }: TracedEvent, laneOf: ReadonlyMap<string, number>) {
  return { id: received, text, from: undefined, fromLane: from === undefined ? undefined : laneOf.get(from) };
}

function downtimesOf(
  before: readonly TracedEvent[],
  moments: readonly Moment[],
  laneOf: ReadonlyMap<string, number>,
): Downtime[] {
  const downtimes: Downtime[] = [];
  const since = new Map<number, number>();
  const take = ({ node, life }: TracedEvent, row: number): void => {
    const lane = node === undefined ? undefined : laneOf.get(node);
    if (lane === undefined || life === undefined) return;
    const from = since.get(lane);
    if (life === 'crash') since.set(lane, from ?? row);
    else if (from !== undefined) {
      since.delete(lane);
      if (row >= 0) downtimes.push({ lane, from: Math.max(0, from), to: row });
    }
  };
  for (const event of before) take(event, -1);
  for (const { event, row } of moments) take(event, row);
  for (const [lane, from] of since) downtimes.push({ lane, from: Math.max(0, from), to: undefined });
  return downtimes;
}
