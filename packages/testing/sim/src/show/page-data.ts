/** The data embedded in the HTML page for its script: events, causal links and state changes, with size limits. */
import type { Moment, SpaceTime } from './layout.ts';
import { cut, sanitize } from './plain-text.ts';

/** Longer texts and names are truncated. */
const TEXT_MAX = 400;
/** The total size of all state text, in characters. Later states are omitted, and the page says so. */
const STATES_TEXT_MAX = 6_000_000;

/** Field names are short because they repeat for every event. */
export interface PageMoment {
  readonly at: number;
  readonly node: string | null;
  readonly lane: number | null;
  readonly kind: string;
  readonly text: string;
  /** The vector clock. */
  readonly clock: readonly number[] | null;
  /** The sender of the received message. `cause` is the index of the moment that sent it. */
  readonly from: string | null;
  readonly cause: number | null;
  readonly missed: boolean;
  /** For each sent message: its destination, text and fate, and the index of the moment that received it. */
  readonly sent: readonly (readonly [to: string, text: string, fate: string, receipt: number | null])[];
  readonly told: readonly string[];
  readonly changes: readonly PageChange[];
}

/** `null` means that the field did not exist before, or no longer exists after. */
export type PageChange = readonly [name: string, before: string | null, after: string | null];

export interface PageData {
  /** The unit of event times. */
  readonly unit: string;
  readonly lanes: readonly string[];
  readonly moments: readonly PageMoment[];
  /** For each arrow, the indexes of the moments at its ends. */
  readonly arrows: readonly (readonly [from: number | null, to: number | null])[];
  /** The state of each lane before the first moment. */
  readonly states: readonly (readonly (readonly [name: string, text: string])[])[];
  /** The index of the first moment whose state is omitted because of the size limit. */
  readonly statesEndAt: number | null;
}

export function pageData(diagram: SpaceTime): PageData {
  const { moments, arrows, unit } = diagram;
  const lanes = diagram.lanes.map((name) => short(name));
  const bySender = Map.groupBy(arrows, ({ from }) => from);
  const byReceiver = new Map(arrows.map(({ from, to }) => [to, from]));
  let room = STATES_TEXT_MAX;
  let statesEndAt: number | null = null;
  const data = moments.map((moment, place): PageMoment => {
    const changes = moment.changes.map(
      ({ name, before, after }): PageChange => [short(name), short(before), short(after)],
    );
    room -= changes.reduce((sum, [name, ...texts]) => sum + name.length + texts.join('').length, 0);
    if (room < 0) statesEndAt ??= place;
    return {
      ...plain(moment),
      cause: byReceiver.get(place) ?? null,
      sent: (bySender.get(place) ?? []).map(
        ({ toLane, text, fate, to }) => [lanes[toLane] ?? '', short(text), fate, to ?? null] as const,
      ),
      changes: statesEndAt === null ? changes : [],
    };
  });
  return {
    unit,
    lanes,
    moments: data,
    arrows: arrows.map(({ from, to }) => [from ?? null, to ?? null]),
    states: lanes.map((_, lane) => stateBefore(moments.find((moment) => moment.lane === lane))),
    statesEndAt,
  };
}

function plain({ event, lane, clock }: Moment): Omit<PageMoment, 'cause' | 'sent' | 'changes'> {
  return {
    at: event.at,
    node: short(event.node),
    lane: lane ?? null,
    kind: event.kind,
    text: short(event.text),
    clock: clock ?? null,
    from: short(event.from),
    missed: event.missed === true,
    told: event.told.map((text) => short(text)),
  };
}

/** Reconstructs the state before a moment by undoing its changes. */
function stateBefore(moment: Moment | undefined): (readonly [string, string])[] {
  if (moment === undefined) return [];
  const fields = new Map(moment.state.map(({ name, text }) => [name, text]));
  for (const { name, before } of moment.changes) {
    if (before === undefined) fields.delete(name);
    else fields.set(name, before);
  }
  return [...fields].map(([name, text]) => [short(name), short(text)] as const);
}

function short(text: string): string;
function short(text: string | undefined): string | null;
function short(text: string | undefined): string | null {
  return text === undefined ? null : cut(sanitize(text), TEXT_MAX);
}
