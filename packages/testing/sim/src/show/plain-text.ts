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
