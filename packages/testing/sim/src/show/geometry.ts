/** The pixel positions of a diagram's lanes, rows and arrows. */
import type { Arrow, SpaceTime } from './layout.ts';

export const ROW_HEIGHT = 46;
export const DOT_RADIUS = 6;
/** The width of the time column, left of the lanes. */
const GUTTER = 64;
/** The space above the first row and below the last. */
const MARGIN = 30;
/** The space for labels beside the outer lanes. */
const SIDE = 160;
/** The lanes share this width, within the minimum and maximum spacing. */
const LANES_WIDTH = 720;
const SPACING_MIN = 96;
const SPACING_MAX = 260;
/** The width of one character in the label font. */
export const CHARACTER = 7.3;
/** The width of one character of a lane's name, and the least space between two names. */
const NAME_CHARACTER = 9.6;
const NAME_GAP = 12;
/** The total padding around a label: after its dot and before the next lane. */
const LABEL_GAPS = 22;
/** The size of an arrow with a missing end, as fractions of the lane spacing and of the row height. */
const STUB_LENGTH = 0.42;
const SHORT_ROWS = 0.62;

export interface Point {
  readonly x: number;
  readonly y: number;
}

export class Geometry {
  readonly width: number;
  readonly height: number;
  readonly spacing: number;
  readonly #diagram: SpaceTime;

  constructor(diagram: SpaceTime) {
    this.#diagram = diagram;
    const gaps = Math.max(0, diagram.lanes.length - 1);
    const forNames = Math.ceil(Math.max(0, ...diagram.lanes.map(({ length }) => length)) * NAME_CHARACTER) + NAME_GAP;
    const wanted = Math.max(forNames, Math.floor(LANES_WIDTH / Math.max(1, gaps)));
    this.spacing = Math.max(SPACING_MIN, Math.min(SPACING_MAX, wanted));
    this.width = GUTTER + 2 * SIDE + gaps * this.spacing;
    this.height = 2 * MARGIN + Math.max(0, diagram.rows - 1) * ROW_HEIGHT;
  }

  get left(): number {
    return GUTTER;
  }

  /** The width that the name of a lane may take. */
  get nameWidth(): number {
    return this.spacing - NAME_GAP;
  }

  /** How many characters fit in that width. */
  get nameLength(): number {
    return Math.floor(this.nameWidth / NAME_CHARACTER);
  }

  x(lane: number): number {
    return GUTTER + SIDE + lane * this.spacing;
  }

  y(row: number): number {
    return MARGIN + row * ROW_HEIGHT;
  }

  /** Returns how many characters fit in a label beside a lane. */
  labelLength(lane: number, side: 'left' | 'right'): number {
    const isOuter = side === 'left' ? lane === 0 : lane === this.#diagram.lanes.length - 1;
    return Math.max(4, Math.floor(((isOuter ? SIDE : this.spacing) - LABEL_GAPS) / CHARACTER));
  }

  /** Returns an arrow's endpoints at the edges of its dots. An arrow with a missing end is drawn short. */
  ends(arrow: Arrow): readonly [Point, Point] {
    const { moments } = this.#diagram;
    const toX = this.x(arrow.toLane);
    if (arrow.from === undefined) {
      const to = { x: toX, y: this.y(moments[arrow.to ?? 0]?.row ?? 0) };
      const side = (arrow.fromLane ?? -1) < arrow.toLane ? -1 : 1;
      const from = { x: to.x + side * this.spacing * STUB_LENGTH, y: to.y - ROW_HEIGHT * SHORT_ROWS };
      return [from, towards(to, from, DOT_RADIUS + 2)];
    }
    const from = { x: this.x(arrow.fromLane ?? 0), y: this.y(moments[arrow.from]?.row ?? 0) };
    if (arrow.to === undefined) {
      const step = Math.sign(arrow.toLane - (arrow.fromLane ?? 0)) || 1;
      const to = { x: from.x + step * this.spacing * STUB_LENGTH, y: from.y + ROW_HEIGHT * SHORT_ROWS };
      return [towards(from, to, DOT_RADIUS), to];
    }
    const to = { x: toX, y: this.y(moments[arrow.to]?.row ?? 0) };
    return [towards(from, to, DOT_RADIUS), towards(to, from, DOT_RADIUS + 2)];
  }
}

/** Returns the point at `distance` from `from` in the direction of `to`. */
function towards(from: Point, to: Point, distance: number): Point {
  const length = Math.hypot(to.x - from.x, to.y - from.y) || 1;
  return { x: from.x + ((to.x - from.x) * distance) / length, y: from.y + ((to.y - from.y) * distance) / length };
}
