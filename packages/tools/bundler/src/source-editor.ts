/** Edits code without moving the rest of it, so that existing source maps stay valid. */
import jsTokens from 'js-tokens';
import MagicString from 'magic-string';

export class SourceEditor {
  readonly #code: MagicString;
  /** The code with comments and the contents of literals blanked, so that patterns match only syntax. */
  #syntax: string;

  constructor(code: string, isJsx: boolean) {
    this.#code = new MagicString(code);
    this.#syntax = Array.from(jsTokens(code, { jsx: isJsx }), ({ type, value }) => {
      if (type === 'StringLiteral') return `'${blank(value.slice(1, -1))}'`.slice(0, value.length);
      if (type.endsWith('Comment')) return blank(value);
      return /Template|RegularExpression|JSXText|JSXString/.test(type) ? '`'.repeat(value.length) : value;
    }).join('');
  }

  /**
   * Replaces the matches of a global pattern. In the searched text, every string literal is single-quoted and blank.
   * Replaced code is not searched again.
   *
   * @param replacement Receives the original text of the first group, and returns `undefined` to keep the match.
   */
  replace(pattern: RegExp, replacement: (group: string) => string | undefined): void {
    for (const match of this.#syntax.matchAll(new RegExp(pattern, 'dg'))) {
      const text = replacement(this.#code.original.slice(...(match.indices?.[1] ?? [0, 0])));
      if (text === undefined) continue;
      const [start, end] = [match.index, match.index + match[0].length];
      const padding = blank(this.#code.original.slice(start, end)).replace(new RegExp(`^ {0,${text.length}}`), '');
      this.#code.update(start, end, text + padding);
      this.#syntax = this.#syntax.slice(0, start) + '`'.repeat(end - start) + this.#syntax.slice(end);
    }
  }

  /** Returns the edited code, or `undefined` if nothing was replaced. Replacements are padded to the original length. */
  result(): string | undefined {
    return this.#code.hasChanged() ? this.#code.toString() : undefined;
  }
}

const blank = (text: string): string => text.replace(/[^\n]/g, ' ');
