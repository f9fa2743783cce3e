/**
 * Assigns each message in a terminal diagram a track: a column beside the receiver's lane, which the message occupies
 * from the row where it is sent to the row where it is received.
 */
import type { SpaceTime } from './layout.ts';

/** The maximum and minimum number of columns between two lanes. */
const SPACING_MAX = 12;
const SPACING_MIN = 3;

export interface Columns {
  /** The column of each lane. */
  readonly lanes: readonly number[];
  readonly width: number;
  /** The column of each message, by its index in `arrows`. A message has none if all columns were taken. */
  readonly tracks: ReadonlyMap<number, number>;
}

export function columnsFor(diagram: SpaceTime, widthMax: number): Columns {
  const gaps = Math.max(1, diagram.lanes.length - 1);
  const spacing = Math.max(SPACING_MIN, Math.min(SPACING_MAX, Math.floor((widthMax - 4) / gaps)));
  const lanes = diagram.lanes.map((_, lane) => 1 + lane * spacing);
  // Leave space right of the last lane for messages to itself.
  const width = (lanes.at(-1) ?? 0) + 4;
  return { lanes, width, tracks: assign(diagram, lanes, width) };
}

function assign(diagram: SpaceTime, lanes: readonly number[], width: number): Map<number, number> {
  const tracks = new Map<number, number>();
  /** For each column, the last row in which it is occupied. */
  const taken = new Map<number, number>();
  for (const [index, arrow] of diagram.arrows.entries()) {
    if (arrow.to === undefined || arrow.from === undefined || arrow.fromLane === undefined) continue;
    const from = diagram.moments[arrow.from]?.row ?? 0;
    const to = diagram.moments[arrow.to]?.row ?? 0;
    const column = candidates(arrow.fromLane, arrow.toLane, lanes, width).find((at) => (taken.get(at) ?? -1) < from);
    if (column === undefined) continue;
    taken.set(column, to);
    tracks.set(index, column);
  }
  return tracks;
}

/**
 * Returns the columns on the sender's side of the receiver, nearest first. One column is reserved for the arrowhead.
 */
export function candidates(fromLane: number, toLane: number, lanes: readonly number[], width: number): number[] {
  const at = lanes[toLane] as number;
  const step = fromLane < toLane ? -1 : 1;
  const end = lanes[toLane + step] ?? (step < 0 ? -1 : width);
  const columns: number[] = [];
  for (let column = at + 2 * step; step < 0 ? column > end + 1 : column < end; column += step) columns.push(column);
  return columns;
}
