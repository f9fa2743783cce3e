/** The text beside the lanes of a terminal diagram: the event, its messages and outputs, and its state changes. */
import type { TracedSend } from '../trace.ts';
import type { Moment } from './layout.ts';
import { cut, sanitize, widthOf, wrap } from './plain-text.ts';
import type { StateChange } from './state-changes.ts';

/** The number of changed fields listed. Further changes are only counted. */
const CHANGES_MAX = { usual: 6, restart: 16 } as const;
/** The maximum length of a changed value's text. */
const VALUE_MAX = 80;
/** The part of a long value that is shown before its first difference. */
const CONTEXT = 12;
/** A longer text is cut. */
const LINES_MAX = 12;

/** Applies an ANSI style to text, if colors are enabled. */
export type Style = (code: string, text: string) => string;
export const BOLD = '1';
export const DIM = '2';
export const RED = '31';

/** Returns the lines beside one row. A row has several events only if they are all starts with no output. */
export function momentText(
  moments: readonly Moment[],
  width: number,
  style: Style,
  colourOf: (lane: number) => string,
): string[] {
  const [first] = moments;
  if (first === undefined) return [];
  const { event, lane } = first;
  const names = moments.map(({ event: { node } }) => node ?? '').join(', ');
  const caption = captionOf(first);
  if (lane === undefined) return linesOf(caption, width).map((line) => style(BOLD, line));
  const room = Math.max(1, width - widthOf(names) - 1);
  const code = event.life === 'crash' ? `${BOLD};${RED}` : '';
  const lines = linesOf(caption, room).map((line) => (code === '' ? line : style(code, line)));
  lines[0] = `${style(`${BOLD};${colourOf(lane)}`, sanitize(names))} ${lines[0]}`;
  const add = (text: string, style_?: string) => {
    for (const line of linesOf(text, width)) lines.push(style_ === undefined ? line : style(style_, line));
  };
  for (const { to, text, fate, isSuspect } of grouped(event.sent)) {
    const marks = `${isSuspect ? '  (Byzantine)' : ''}${fate === 'lost' ? '  ✗ lost' : ''}`;
    add(`  → ${to}: ${text}${marks}`, marks === '' ? undefined : RED);
  }
  for (const told of event.told) add(`  ⇐ ${told}`, BOLD);
  if (first.changes.length === 0 || event.kind === 'start') return lines;
  if (event.life === 'restart') add(`  lost in the crash: ${changesText(first.changes, CHANGES_MAX.restart)}`, RED);
  else add(`  ${changesText(first.changes, CHANGES_MAX.usual)}`, DIM);
  return lines;
}

function linesOf(text: string, width: number): string[] {
  const lines = wrap(cut(sanitize(text), LINES_MAX * width), width, '      ');
  return lines.length <= LINES_MAX ? lines : [...lines.slice(0, LINES_MAX), '      …'];
}

function captionOf({ event: { kind, text, from, missed } }: Moment): string {
  if (kind !== 'deliver') return text;
  return `← ${from ?? '?'}: ${text}${missed === true ? '  (is down)' : ''}`;
}

/** Groups identical messages into one line, whether they went to several nodes or repeatedly to one. */
function grouped(sent: readonly TracedSend[]): (Omit<TracedSend, 'to'> & { to: string })[] {
  const groups = Map.groupBy(sent, ({ text, fate }) => `${fate} ${text}`);
  return [...groups.values()].map((group) => {
    const receivers = Map.groupBy(group, ({ to }) => to);
    const to = [...receivers].map(([name, { length }]) => (length === 1 ? name : `${name} (${length} times)`));
    return { ...(group[0] as TracedSend), to: to.join(', ') };
  });
}

function changesText(changes: readonly StateChange[], most: number): string {
  const shown = changes.slice(0, most).map(changeText);
  if (changes.length > most) shown.push(`and ${changes.length - most} more`);
  return shown.join(', ');
}

function changeText({ name, before, after }: StateChange): string {
  const field = name === '' ? 'state' : name;
  if (after === undefined) return `${field} removed (was ${cut(before ?? '', VALUE_MAX)})`;
  if (before === undefined) return `${field} = ${cut(after, VALUE_MAX)}`;
  let same = 0;
  while (same < before.length && before[same] === after[same]) same++;
  const from = Math.max(before.length, after.length) > VALUE_MAX ? same - CONTEXT : 0;
  const value = (text: string): string => cut(from > 0 ? `…${text.slice(from).toWellFormed()}` : text, VALUE_MAX);
  return `${field} ${value(before)} → ${value(after)}`;
}
