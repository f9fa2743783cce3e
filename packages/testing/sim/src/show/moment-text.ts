/** The text beside the lanes of a terminal diagram: the event, its messages and outputs, and its state changes. */
import type { TracedSend } from '../trace.ts';
import type { Moment } from './layout.ts';
import { cut, sanitize, widthOf } from './plain-text.ts';
import type { StateChange } from './state-changes.ts';

/** The number of changed fields listed. Further changes are only counted. */
const CHANGES_MAX = 6;
/** The maximum length of a changed value's text. */
const VALUE_MAX = 24;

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
  if (lane === undefined) return [style(BOLD, cut(sanitize(caption), width))];
  const room = Math.max(1, width - widthOf(names) - 1);
  const code = event.life === 'crash' ? `${BOLD};${RED}` : '';
  const text = cut(sanitize(caption), room);
  const lines = [`${style(`${BOLD};${colourOf(lane)}`, sanitize(names))} ${code === '' ? text : style(code, text)}`];
  const add = (line: string, style_?: string) => {
    const short = cut(sanitize(line), width);
    lines.push(style_ === undefined ? short : style(style_, short));
  };
  for (const { to, text: message, fate } of grouped(event.sent))
    add(`  → ${to}: ${message}${fate === 'lost' ? '  ✗ lost' : ''}`, fate === 'lost' ? RED : undefined);
  for (const told of event.told) add(`  ⇐ ${told}`, BOLD);
  const changes = changesText(first.changes);
  if (changes !== '' && event.kind !== 'start') add(`  ${changes}`, DIM);
  return lines;
}

function captionOf({ event: { kind, text, from, missed } }: Moment): string {
  if (kind !== 'deliver') return text;
  return `← ${from ?? '?'}: ${text}${missed === true ? '  (is down)' : ''}`;
}

/** Groups identical messages into one line, whether they went to several nodes or repeatedly to one. */
function grouped(sent: readonly TracedSend[]): { to: string; text: string; fate: TracedSend['fate'] }[] {
  const groups = Map.groupBy(sent, ({ text, fate }) => `${fate} ${text}`);
  return [...groups.values()].map((group) => {
    const { text, fate } = group[0] as TracedSend;
    const receivers = Map.groupBy(group, ({ to }) => to);
    const to = [...receivers].map(([name, { length }]) => (length === 1 ? name : `${name} (${length} times)`));
    return { to: to.join(', '), text, fate };
  });
}

function changesText(changes: readonly StateChange[]): string {
  const shown = changes.slice(0, CHANGES_MAX).map(changeText);
  if (changes.length > CHANGES_MAX) shown.push(`and ${changes.length - CHANGES_MAX} more`);
  return shown.join(', ');
}

function changeText({ name, before, after }: StateChange): string {
  const field = name === '' ? 'state' : name;
  const value = (text: string) => cut(text, VALUE_MAX);
  if (after === undefined) return `${field} removed`;
  return before === undefined ? `${field} = ${value(after)}` : `${field} ${value(before)} → ${value(after)}`;
}
