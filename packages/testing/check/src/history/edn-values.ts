/**
 * Parsed EDN values, and their conversion to the plain data that models receive.
 *
 * Keywords, symbols and characters become strings. Vectors and lists become arrays, sets become sorted arrays, and maps
 * become objects. Equal EDN values therefore convert to equal data, whatever the order of their elements or entries.
 */

/** A keyword, symbol or character. */
export class EdnName {
  /** The text without a leading `:` or `\`. */
  readonly name: string;
  /** A spelling that also shows the type: `:a`, `'a` or `\a`. */
  readonly spelling: string;

  constructor(prefix: ':' | "'" | '\\', name: string) {
    this.name = name;
    this.spelling = prefix + name;
  }
}

export class EdnSet {
  readonly elements: readonly unknown[];

  constructor(elements: readonly unknown[]) {
    this.elements = elements;
  }
}

export class EdnMap {
  readonly entries: readonly (readonly [key: unknown, value: unknown])[];

  constructor(entries: EdnMap['entries']) {
    this.entries = entries;
  }
}

/** Returns a string that is the same for two EDN values if and only if they are equal. Numbers compare by value. */
export function canonical(value: unknown): string {
  if (value instanceof EdnName) return value.spelling;
  if (value instanceof EdnSet) return `#{${value.elements.map(canonical).sort().join(' ')}}`;
  if (value instanceof EdnMap) return `{${value.entries.map(canonical).sort().join(' ')}}`;
  if (Array.isArray(value)) return `[${value.map(canonical).join(' ')}]`;
  return typeof value === 'string' ? JSON.stringify(value) : String(value);
}

/**
 * Converts the values of one history. `:a` and `"a"` are different values, and merging them could hide a violation. If a
 * name occurs with more than one type, its keyword, symbol and character forms keep their prefix.
 */
export class EdnConverter {
  /** The first spelling of each name, or null if the name occurs with several types. */
  readonly #spellings = new Map<string, string | null>();

  /** @param values All values that will be converted. */
  constructor(values: unknown) {
    this.#collect(values);
  }

  toPlain(value: unknown): unknown {
    if (value instanceof EdnName) return this.#spellings.get(value.name) === null ? value.spelling : value.name;
    if (Array.isArray(value)) return value.map((part) => this.toPlain(part));
    if (value instanceof EdnSet) return sorted(value).map((part) => this.toPlain(part));
    if (!(value instanceof EdnMap)) return value;
    const { entries } = value;
    let names = entries.map(([key]) => this.#propertyName(key));
    // Distinct keys such as 1 and "1" need distinct property names.
    if (new Set(names).size < names.length) names = entries.map(([key]) => canonical(key));
    const properties = entries.map(([, part], at) => [names[at]!, this.toPlain(part)] as const);
    // Sort so that equal maps also have the same JSON, which composite keys rely on.
    return Object.fromEntries(properties.sort(([a], [b]) => (a < b ? -1 : 1)));
  }

  #propertyName(key: unknown): string {
    if (key instanceof EdnName) return key.name;
    if (typeof key !== 'object') return String(key);
    return JSON.stringify(this.toPlain(key), (_, part) => (typeof part === 'bigint' ? `${part}` : part));
  }

  #collect(value: unknown): void {
    if (typeof value === 'string') this.#note(value, '');
    else if (value instanceof EdnName) this.#note(value.name, value.spelling);
    else if (value instanceof EdnSet) this.#collect(value.elements);
    else if (value instanceof EdnMap) for (const [, part] of value.entries) this.#collect(part);
    else if (Array.isArray(value)) for (const part of value) this.#collect(part);
  }

  #note(name: string, spelling: string): void {
    const known = this.#spellings.get(name);
    if (known !== spelling) this.#spellings.set(name, known === undefined ? spelling : null);
  }
}

/** Returns the distinct elements of a set: numbers in ascending order, then everything else by its canonical text. */
function sorted({ elements }: EdnSet): unknown[] {
  const distinct = new Map(elements.map((element) => [canonical(element), element]));
  const all = [...distinct.keys()].sort().map((text) => distinct.get(text));
  const numbers = all.filter((element): element is number => Number.isFinite(element));
  return [...numbers.sort((a, b) => a - b), ...all.filter((element) => !Number.isFinite(element))];
}
