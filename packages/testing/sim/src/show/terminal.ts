/**
 * Renders a space-time diagram for a terminal. Time runs downward and each node has a lane. An event is a dot. A
 * message leaves its dot, runs down between the lanes while in flight, and ends in an arrowhead.
 */
import { Canvas, DOTTED, GONE, type Ink } from './canvas.ts';
import { type Arrow, layOut, type Moment, type SpaceTime } from './layout.ts';
import { BOLD, DIM, momentText, RED, type Style } from './moment-text.ts';
import { cut, sanitize, widthOf, wrap } from './plain-text.ts';
import { type Story, shownOf } from './story.ts';
import { type Columns, candidates, columnsFor } from './tracks.ts';

/** Options for `drawForTerminal`. */
export interface TerminalOptions {
  /**
   * The width of the terminal, in columns.
   *
   * @default 100
   */
  readonly columns?: number;
  /**
   * Whether to use ANSI colors.
   *
   * @default false
   */
  readonly isColoured?: boolean;
  /**
   * The maximum number of events to show. A longer trace shows its end, or its beginning without repeats if a `finally`
   * or `eventually` property failed. Lies, crashes and restarts outside that part are added.
   *
   * @default 60
   */
  readonly eventsMax?: number;
}

const TERMINAL_DEFAULTS = { columns: 100, isColoured: false, eventsMax: 60 };

/** ANSI colors by lane index. Red is reserved for faults and failures. */
const LANE_COLOURS = [36, 33, 35, 32, 34, 96, 93, 95] as const;
const WRONG: Ink = LANE_COLOURS.length;

/** The minimum width of the text column. */
const TEXT_LEAST = 40;

/**
 * Renders a trace as a text diagram, with one lane per node and time running downward.
 *
 * @example
 * ```ts
 * console.log(drawForTerminal({ title: 'lock', events: trace }, { isColoured: process.stdout.isTTY }));
 * ```
 */
export function drawForTerminal(story: Story, options: TerminalOptions = {}): string {
  const { columns, isColoured, eventsMax } = { ...TERMINAL_DEFAULTS, ...options };
  const diagram = layOut(story.events, { eventsMax, unit: story.unit, ...shownOf(story) });
  const style = (code: string, text: string) => (isColoured && text !== '' ? `\u001b[${code}m${text}\u001b[0m` : text);
  const drawing = new Drawing(diagram, columns, style);
  const lines = [style(BOLD, cut(sanitize(story.title), columns)), '', ...drawing.lines()];
  if (story.verdict !== undefined) {
    const { kind, property, title = property, message, at } = story.verdict;
    const verdict = sanitize(`✗ ${diagram.unit} ${at}: ${kind} '${title}': ${message}`);
    lines.push('', ...wrap(verdict, columns, '  ').map((line) => style(`${BOLD};${RED}`, line)));
  }
  if (story.command !== undefined) lines.push('', style(DIM, `  ${sanitize(story.command)}`));
  return `${lines.map((line) => line.trimEnd()).join('\n')}\n`;
}

class Drawing {
  readonly #diagram: SpaceTime;
  readonly #style: Style;
  readonly #columns: Columns;
  readonly #canvas: Canvas;
  readonly #gutter: number;
  readonly #textWidth: number;
  /** The first line of each row, followed by the total number of lines. */
  readonly #tops: number[] = [];
  readonly #texts: string[] = [];
  readonly #ofRow: Moment[][] = [];
  /** Arrow indexes, keyed by the moment at which they start (outgoing) or end (incoming). */
  readonly #outgoing: ReadonlyMap<number | undefined, readonly number[]>;
  readonly #incoming = new Map<number, number>();

  constructor(diagram: SpaceTime, columns: number, style: Style) {
    this.#diagram = diagram;
    this.#style = style;
    const widest = diagram.moments.reduce((most, { event }) => Math.max(most, String(event.at).length), 4);
    this.#gutter = widest + 3;
    this.#columns = columnsFor(diagram, columns - this.#gutter - Math.max(TEXT_LEAST, Math.floor(columns / 2)));
    this.#textWidth = Math.max(TEXT_LEAST, columns - this.#gutter - this.#columns.width - 1);
    this.#canvas = new Canvas(this.#columns.width);
    this.#outgoing = Map.groupBy(diagram.arrows.keys(), (index) => diagram.arrows[index]?.from);
    for (const [index, { to }] of diagram.arrows.entries()) if (to !== undefined) this.#incoming.set(to, index);
    for (const moment of diagram.moments) (this.#ofRow[moment.row] ??= []).push(moment);
    this.#placeRows();
  }

  lines(): string[] {
    this.#drawLanes();
    for (const [place, moment] of this.#diagram.moments.entries()) this.#drawMoment(place, moment);
    const { leftOut, repeats, leftOutAfter, idle } = this.#diagram;
    const lines = [this.#head()];
    const gap = (count: number, what = 'events'): string =>
      this.#style(DIM, `${' '.repeat(this.#gutter)}… ${count} ${what} omitted`);
    if (leftOut > 0) lines.push(gap(leftOut));
    const paint = (text: string, ink: Ink) =>
      ink === undefined ? text : this.#style(ink === WRONG ? RED : colourOf(ink), text);
    let tick: number | undefined;
    for (const [row, top] of this.#tops.slice(0, -1).entries()) {
      const at = this.#ofRow[row]?.[0]?.event.at;
      const end = this.#tops[row + 1] as number;
      for (let line = top; line < end; line++) {
        // Print each time only on the first line that has it.
        const label = line === top && at !== tick ? String(at) : '';
        const gutter = this.#style(DIM, label.padStart(this.#gutter - 2));
        lines.push(`${gutter}  ${this.#canvas.line(line, paint)} ${this.#texts[line] ?? ''}`);
      }
      tick = at;
    }
    if (leftOutAfter > 0) lines.push(gap(leftOutAfter));
    if (repeats > 0) lines.push(gap(repeats, 'repeated events'));
    if (idle > 0) lines.push(this.#style(DIM, `${' '.repeat(this.#gutter)}… ${idle} idle nodes omitted`));
    return lines;
  }

  /**
   * Assigns lines to rows. A row is as tall as its text, and at least two lines if its event both receives and sends.
   */
  #placeRows(): void {
    const { moments: all } = this.#diagram;
    const needTwo = new Set(
      all.filter((_, at) => this.#incoming.has(at) && this.#outgoing.has(at)).map(({ row }) => row),
    );
    let line = 0;
    for (const [row, moments] of this.#ofRow.entries()) {
      this.#tops.push(line);
      const texts = momentText(moments, this.#textWidth, this.#style, (lane) => colourOf(lane));
      for (const [index, text] of texts.entries()) this.#texts[line + index] = text;
      line += Math.max(texts.length, needTwo.has(row) ? 2 : 1);
    }
    this.#tops.push(line);
  }

  #head(): string {
    const { lanes } = this.#columns;
    let head = `${this.#diagram.unit.padStart(this.#gutter - 2)}  `;
    let width = 0;
    for (const [lane, name] of this.#diagram.lanes.entries()) {
      const at = lanes[lane] as number;
      const room = (lanes[lane + 1] ?? at + 12) - at - 1;
      const text = cut(sanitize(name), Math.max(1, room));
      head += ' '.repeat(Math.max(0, at - width)) + this.#style(`${BOLD};${colourOf(lane)}`, text);
      width = at + widthOf(text);
    }
    return head;
  }

  #drawLanes(): void {
    const end = this.#tops.at(-1) ?? 0;
    for (const [lane, column] of this.#columns.lanes.entries()) {
      let line = 0;
      const downs = this.#diagram.downtimes.filter((down) => down.lane === lane);
      for (const { from, to } of downs) {
        const top = this.#tops[from] as number;
        const bottom = to === undefined ? end : (this.#tops[to] as number);
        this.#canvas.wall(column, line, top, lane);
        for (let at = top; at < bottom; at++) this.#canvas.put(at, column, GONE, lane);
        line = bottom;
      }
      this.#canvas.wall(column, line, end, lane);
    }
  }

  #drawMoment(place: number, moment: Moment): void {
    const top = this.#tops[moment.row] as number;
    if (moment.lane === undefined) {
      this.#canvas.rule(top);
      return;
    }
    const incoming = this.#incoming.get(place);
    const outgoing = this.#outgoing.get(place) ?? [];
    if (outgoing.length > 0) this.#send(moment.lane, incoming === undefined ? top : top + 1, outgoing);
    if (incoming !== undefined) this.#receive(incoming, top);
    const { life, missed } = moment.event;
    const glyph = life === 'crash' ? '✗' : life === 'restart' ? '◉' : missed === true ? '○' : '●';
    this.#canvas.put(top, this.#at(moment.lane), glyph, life === 'crash' ? WRONG : moment.lane);
  }

  /** Draws each outgoing message from the sender's lane to the message's track. */
  #send(lane: number, line: number, arrows: readonly number[]): void {
    const at = this.#at(lane);
    for (const index of arrows) {
      const arrow = this.#diagram.arrows[index] as Arrow;
      const track = this.#columns.tracks.get(index);
      const column = track ?? candidates(lane, arrow.toLane, this.#columns.lanes, this.#canvas.width)[0] ?? at + 1;
      this.#canvas.horizontal(line, at, column, lane);
      if (track !== undefined) {
        const end = this.#tops[this.#diagram.moments[arrow.to as number]?.row ?? 0] as number;
        this.#canvas.vertical(column, line, end, lane, DOTTED);
      } else if (arrow.fate === 'lost') this.#canvas.put(line, column, '✗', WRONG);
      else this.#canvas.put(line, column, '◌', lane);
    }
  }

  #receive(index: number, line: number): void {
    const { fromLane, toLane } = this.#diagram.arrows[index] as Arrow;
    const at = this.#at(toLane);
    const step = (fromLane ?? -1) < toLane ? -1 : 1;
    const track = this.#columns.tracks.get(index);
    if (track !== undefined) this.#canvas.horizontal(line, track, at, fromLane);
    this.#canvas.put(line, at + step, step < 0 ? '▶' : '◀', fromLane);
  }

  #at(lane: number): number {
    return this.#columns.lanes[lane] as number;
  }
}

function colourOf(lane: number): string {
  return String(LANE_COLOURS[lane % LANE_COLOURS.length]);
}
