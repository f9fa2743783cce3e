/** Sanitizes and measures message and state text, which is untrusted, before it reaches a terminal or a document. */
import { eastAsianWidth } from 'get-east-asian-width';

/** Control characters and bidirectional formatting characters. */
const UNSEEN = /[\p{Cc}\u200e\u200f\u202a-\u202e\u2066-\u2069\ufeff]/gu;

/** Converts text to one line and escapes the characters that a terminal would interpret. */
export function sanitize(text: string): string {
  return text
    .replaceAll(/\s*[\r\n]+\s*/g, ' ↵ ')
    .replaceAll('\t', ' ')
    .replaceAll(UNSEEN, (character) => `\\u${(character.codePointAt(0) ?? 0).toString(16).padStart(4, '0')}`);
}

const graphemes = new Intl.Segmenter();
const NARROW = /^[ -~]*$/;
const PRESENTED_AS_EMOJI = '\ufe0f';

/** Returns the display width in terminal columns. Wide characters count as two. */
export function widthOf(text: string): number {
  if (NARROW.test(text)) return text.length;
  let width = 0;
  for (const { segment } of graphemes.segment(text)) width += graphemeWidth(segment);
  return width;
}

/** Truncates text to `most` columns, ending it with an ellipsis. */
export function cut(text: string, most: number): string {
  if (text.length <= most / 2) return text;
  if (NARROW.test(text)) return text.length <= most ? text : `${text.slice(0, Math.max(0, most - 1))}…`;
  let width = 0;
  /** The index at which to truncate, if the text is too wide. */
  let end = 0;
  for (const { segment, index } of graphemes.segment(text)) {
    if (width < most) end = index;
    width += graphemeWidth(segment);
    if (width > most) return `${text.slice(0, end)}…`;
  }
  return text;
}

/** Breaks text into lines of `width` columns, at spaces where possible. The lines after the first begin with `indent`. */
export function wrap(text: string, width: number, indent: string): string[] {
  const lines: string[] = [];
  let rest = text;
  for (let prefix = ''; ; prefix = indent) {
    const room = Math.max(3, width - prefix.length);
    const head = cut(rest, room);
    if (head === rest) return [...lines, prefix + rest];
    const space = rest.lastIndexOf(' ', head.length - 1);
    const end = space > 0 && rest.slice(0, space).trim() !== '' ? space : Math.max(1, head.length - 1);
    lines.push(prefix + rest.slice(0, end));
    rest = rest.slice(end).trimStart();
  }
}

/** A grapheme is as wide as its first code point, unless it is presented as an emoji. */
function graphemeWidth(grapheme: string): number {
  return grapheme.includes(PRESENTED_AS_EMOJI) ? 2 : eastAsianWidth(grapheme.codePointAt(0) ?? 0);
}

/** Escapes text for HTML and SVG content or quoted attributes, and replaces characters that XML forbids. */
export function escapeMarkup(text: string): string {
  return sanitize(text)
    .toWellFormed()
    .replaceAll('&', '&amp;')
    .replaceAll('<', '&lt;')
    .replaceAll('>', '&gt;')
    .replaceAll('"', '&quot;')
    .replaceAll("'", '&#39;');
}

/** Serializes JSON for a script element, escaping anything that could close the element or start a comment. */
export function embedJson(value: unknown): string {
  return JSON.stringify(value)
    .replaceAll('<', '\\u003c')
    .replaceAll('>', '\\u003e')
    .replaceAll('\u2028', '\\u2028')
    .replaceAll('\u2029', '\\u2029');
}
