/**
 * Parses EDN, Clojure's data notation. It also accepts what Clojure's printer adds to Jepsen histories: ratios,
 * hexadecimal integers, `##Inf`, regular expressions, vars, metadata, namespaced maps and `#<unreadable objects>`.
 *
 * Tags are dropped, so `#inst "2026-01-01"` reads as a string. See `edn-values.ts` for the resulting values.
 */
import { canonical, EdnMap, EdnName, EdnSet } from './edn-values.ts';
import { LINE_END, malformed } from './malformed.ts';

/** The maximum nesting depth. */
export const EDN_DEPTH_MAX = 200;

const CLOSERS: Readonly<Record<string, string>> = { '(': ')', '[': ']', '{': '}' };
const CHARACTERS = new Map([
  ['newline', '\n'],
  ['return', '\r'],
  ['space', ' '],
  ['tab', '\t'],
  ['formfeed', '\f'],
  ['backspace', '\b'],
]);
const SYMBOLIC_NUMBERS = new Map([
  ['#Inf', Number.POSITIVE_INFINITY],
  ['#-Inf', Number.NEGATIVE_INFINITY],
  ['#NaN', Number.NaN],
]);
const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', '"': '"', '\\': '\\', b: '\b', f: '\f' };
const TOKEN = /[^\s,;"\\()[\]{}]+/y;
const BLANKS = /[\s,]+|;[^\r\n]*/y;
const STRING_RUN = /[^"\\]+/y;
/** Clojure before 1.7 printed Java objects like this. It ends at the first `>` that is followed by a delimiter. */
const UNREADABLE = /<.*?>(?=[\s,)\]}]|$)/sy;
const INTEGER = /^([+-]?)(\d+|0[xX][\da-fA-F]+)N?$/;
const DECIMAL = /^[+-]?\d+(?:\.\d*)?(?:[eE][+-]?\d+)?M?$/;
const RATIO = /^([+-]?\d+)\/(\d+)$/;

export class EdnReader {
  /** The current line. After `atEnd`, it is the line on which the next value starts. */
  line: number;
  readonly #text: string;
  /** Keywords and symbols by token, so that a long history shares them. */
  readonly #names = new Map<string, EdnName>();
  #at = 0;
  #depth = 0;

  constructor(text: string, line = 1) {
    this.#text = text;
    this.line = line;
  }

  /** Skips whitespace, comments and discarded values, then tests for the end of the input. */
  atEnd(): boolean {
    this.#skip();
    return this.#at >= this.#text.length;
  }

  /** Consumes the next characters if they equal one of `texts`. */
  take(...texts: readonly string[]): boolean {
    this.#skip();
    const found = texts.find((text) => this.#text.startsWith(text, this.#at));
    if (found !== undefined) this.#at += found.length;
    return found !== undefined;
  }

  /** The input that has not been read yet. */
  get rest(): string {
    return this.#text.slice(this.#at);
  }

  /** Reads the next value. @throws TROUPE_HISTORY_MALFORMED */
  value(): unknown {
    // Count the level before skipping, because a discarded value is read recursively too.
    if (this.#depth >= EDN_DEPTH_MAX) throw malformed(this.line, `at most ${EDN_DEPTH_MAX} levels`, 'more');
    this.#depth++;
    if (this.atEnd()) throw malformed(this.line, 'a value', 'the end');
    const value = this.#read(this.#text[this.#at] as string);
    this.#depth--;
    return value;
  }

  #read(first: string): unknown {
    switch (first) {
      case '"':
        return this.#string();
      case '[':
      case '(':
        return this.#sequence(first);
      case '{':
        return this.#map();
      case '#':
        return this.#dispatch();
      case '\\':
        return new EdnName('\\', this.#character());
      case '^':
        // Metadata does not affect equality.
        this.#at++;
        this.value();
        return this.value();
      default:
        return this.#atom();
    }
  }

  #sequence(opener: string): unknown[] {
    const begun = this.line;
    const closer = CLOSERS[opener] as string;
    this.#at++;
    const values: unknown[] = [];
    while (!this.take(closer)) {
      if (this.#at >= this.#text.length) throw malformed(begun, `a ${closer} for this ${opener}`, 'the end');
      values.push(this.value());
    }
    return values;
  }

  #map(namespace?: string): EdnMap {
    const begun = this.line;
    const parts = this.#sequence('{');
    if (parts.length % 2 !== 0) throw malformed(begun, 'a value for each key of a map', `${parts.length} forms`);
    const entries: [unknown, unknown][] = [];
    const keys = new Set<string>();
    for (let i = 0; i < parts.length; i += 2) {
      const key = namespace === undefined ? parts[i] : qualified(parts[i], namespace);
      const text = canonical(key);
      if (keys.has(text)) throw malformed(begun, 'a map with distinct keys', `${text} twice`);
      keys.add(text);
      entries.push([key, parts[i + 1]]);
    }
    return new EdnMap(entries);
  }

  #dispatch(): unknown {
    const next = this.#text[++this.#at];
    if (next === '{') return new EdnSet(this.#sequence('{'));
    if (next === '"') return this.#string(true);
    const unreadable = this.#countLines(this.#match(UNREADABLE));
    if (unreadable !== '') return `#${unreadable}`;
    const tag = this.#match(TOKEN);
    if (SYMBOLIC_NUMBERS.has(tag)) return SYMBOLIC_NUMBERS.get(tag);
    if (next === "'") return new EdnName("'", `#${tag}`);
    if (next === ':' && !this.atEnd() && this.#text[this.#at] === '{') return this.#map(tag.slice(1));
    if (!/^\p{L}/u.test(tag)) throw malformed(this.line, 'a tag or a set', `#${tag}`);
    return this.value();
  }

  #character(): string {
    const code = this.#text.codePointAt(++this.#at);
    if (code === undefined) throw malformed(this.line, 'a character', 'the end');
    // The first character can be anything, even a bracket.
    const first = String.fromCodePoint(code);
    this.#at += first.length;
    const name = first + (/[a-zA-Z0-9]/.test(first) ? this.#match(TOKEN) : '');
    if (name === first) return first;
    if (/^u[\da-fA-F]{4}$/.test(name)) return String.fromCharCode(Number.parseInt(name.slice(1), 16));
    if (/^o[0-7]{1,3}$/.test(name)) return String.fromCharCode(Number.parseInt(name.slice(1), 8));
    const character = CHARACTERS.get(name);
    if (character === undefined) throw malformed(this.line, 'a character', `\\${name}`);
    return character;
  }

  #atom(): unknown {
    const token = this.#match(TOKEN);
    if (token === 'nil') return null;
    if (token === 'true' || token === 'false') return token === 'true';
    const value = /^[+-]?\d/.test(token) ? numberOf(token) : this.#name(token);
    if (value === undefined) throw malformed(this.line, 'an EDN value', token || (this.#text[this.#at] ?? 'the end'));
    return value;
  }

  #name(token: string): EdnName | undefined {
    if (token === '' || token === ':') return undefined;
    let name = this.#names.get(token);
    if (name === undefined) {
      name = token.startsWith(':') ? new EdnName(':', token.slice(1)) : new EdnName("'", token);
      this.#names.set(token, name);
    }
    return name;
  }

  /** @param isRaw Keep escapes as they are, as in a regular expression. */
  #string(isRaw = false): string {
    const begun = this.line;
    let value = '';
    for (this.#at++; ;) {
      value += this.#countLines(this.#match(STRING_RUN));
      const next = this.#text[this.#at++];
      if (next === '"') return value;
      if (this.#at >= this.#text.length) throw malformed(begun, 'a closing " for this string', 'the end');
      value += isRaw ? `\\${this.#text[this.#at++]}` : this.#escape();
    }
  }

  /** Reads the part of an escape that follows the backslash. */
  #escape(): string {
    const octal = this.#match(/[0-7]{1,3}/y);
    if (octal !== '') return String.fromCharCode(Number.parseInt(octal, 8));
    const name = this.#text[this.#at++] as string;
    if (name === 'u') {
      const digits = this.#text.slice(this.#at, (this.#at += 4));
      if (!/^[\da-fA-F]{4}$/.test(digits)) throw malformed(this.line, 'four digits after \\u', digits);
      return String.fromCharCode(Number.parseInt(digits, 16));
    }
    const character = ESCAPES[name];
    if (character === undefined) throw malformed(this.line, 'an escape', `\\${name}`);
    return character;
  }

  #skip(): void {
    for (;;) {
      if (this.#countLines(this.#match(BLANKS)) !== '') continue;
      if (!this.#text.startsWith('#_', this.#at)) return;
      this.#at += 2;
      this.value();
    }
  }

  #countLines(text: string): string {
    if (text !== '' && text !== ' ') this.line += text.split(LINE_END).length - 1;
    return text;
  }

  #match(pattern: RegExp): string {
    pattern.lastIndex = this.#at;
    const found = pattern.exec(this.#text)?.[0] ?? '';
    this.#at += found.length;
    return found;
  }
}

/** Returns undefined if the token is not a number. Integers that a `number` cannot hold exactly become bigints. */
function numberOf(token: string): number | bigint | undefined {
  const [, sign, digits] = INTEGER.exec(token) ?? [];
  if (digits !== undefined) {
    const size = Number.isSafeInteger(Number(digits)) ? Number(digits) : BigInt(digits);
    return sign === '-' && size !== 0 ? -size : size;
  }
  if (DECIMAL.test(token)) return Number(token.replace(/M$/, ''));
  const [, numerator, denominator] = RATIO.exec(token) ?? [];
  return Number(denominator) > 0 ? Number(numerator) / Number(denominator) : undefined;
}

/** Applies the namespace of `#:ns{…}` to a key. A key in the namespace `_` has none. */
function qualified(key: unknown, namespace: string): unknown {
  if (!(key instanceof EdnName) || key.spelling.startsWith('\\')) return key;
  const name = key.name.includes('/') ? key.name.replace(/^_\//, '') : `${namespace}/${key.name}`;
  return new EdnName(key.spelling.startsWith(':') ? ':' : "'", name);
}
