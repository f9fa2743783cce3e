/** Compiles the codec's generated functions, and decides how text from a value enters them. */

let inlinesText = true;
let compilations = 0;

/**
 * Keeps property names and strings out of the source code that this thread generates from now on. The generated
 * functions read them from variables instead, which can be slower.
 *
 * A host calls this before the thread receives values from the network. Such a value can reach any encoder, decoder or
 * copier: a handler may forward it, and a replicated log may hold it in encoded form.
 */
export function keepTextOutOfCode(): void {
  inlinesText = false;
}

/** The constants of one generated function. */
export class Constants {
  /** Whether the source may contain text from a value. */
  readonly inlinesText: boolean = inlinesText;
  private readonly values: unknown[] = [];

  /** Returns the name of a variable that holds `value`. */
  name(value: unknown): string {
    const index = this.values.indexOf(value);
    return `given${index === -1 ? this.values.push(value) - 1 : index}`;
  }

  /** Returns an expression for a property name. `JSON.stringify` prevents code injection. */
  key(key: string): string {
    return this.inlinesText ? JSON.stringify(key) : this.name(interned(key));
  }

  /** Returns an object literal whose values are the variables `field0`, `field1` and so on. */
  literal(keys: readonly string[]): string {
    // As a computed key, `__proto__` stays a field.
    const property = (key: string): string =>
      this.inlinesText && key !== '__proto__' ? this.key(key) : `[${this.key(key)}]`;
    return `{ ${keys.map((key, index) => `${property(key)}: field${index}`).join(', ')} }`;
  }

  equals({ values }: Constants): boolean {
    return values.length === this.values.length && values.every((value, index) => value === this.values[index]);
  }

  /**
   * Runs `source` as the body of a function, and returns its result. Returns undefined if the host forbids code
   * generation.
   *
   * @param scope More variables for the source.
   */
  run<Result>(source: string, scope: Readonly<Record<string, unknown>>): Result | undefined {
    const declarations = this.values.map((_, index) => `const given${index} = given[${index}];`).join('\n');
    // V8 shares type feedback between equal sources. Without their names, different shapes could have equal sources.
    const serial = this.inlinesText ? '' : `// ${compilations++}`;
    try {
      const body = `'use strict';${serial}\n${declarations}\n${source}`;
      return new Function('given', ...Object.keys(scope), body)(this.values, ...Object.values(scope)) as Result;
    } catch {
      return undefined;
    }
  }
}

/** Interns a string by using it as a property key. The result is not a slice, and is identical to an equal literal. */
export function interned(text: string): string {
  // An object without a prototype is a hash table, so V8 creates no hidden class for the key.
  return Object.keys({ __proto__: null, [text]: 0 })[0] as string;
}
