/**
 * V8's hidden classes. Objects of one have the same prototype and the same named properties, symbols and those that are not
 * enumerable included: one comparison tells what JavaScript tells only by listing them.
 *
 * Only an intrinsic of V8 compares them, and source that names one is read only under the flag `--allow-natives-syntax`. That is
 * the whole process's, so it is on for no longer than two functions take to compile. Where they don't compile, or don't answer
 * as expected, there are no hidden classes, and properties are listed.
 */

/** For ordinary objects and arrays: V8 may end the process for anything else, such as a proxy. */
export interface HiddenClasses {
  /** False also where it can't tell. */
  areSame(one: object, other: object): boolean;
  /** Whether its hidden class has its properties. That of an object which has become a dictionary is shared by any keys. */
  isDescribed(value: object): boolean;
}

/** `setFlagsFromString` of `node:v8`. */
export type SetFlags = (flags: string) => void;

interface Intrinsics {
  readonly haveSameMap: (one: object, other: object) => boolean;
  readonly hasFastProperties: (value: object) => boolean;
}

/** Another thread may turn the flag off between this one's turning it on and compiling. */
const ATTEMPTS = 3;

export function hiddenClasses(setFlags: SetFlags): HiddenClasses | undefined {
  const intrinsics = load(setFlags);
  return intrinsics && new V8HiddenClasses(intrinsics, setFlags);
}

class V8HiddenClasses implements HiddenClasses {
  private intrinsics: Intrinsics;
  declare private readonly setFlags: SetFlags;

  constructor(intrinsics: Intrinsics, setFlags: SetFlags) {
    this.intrinsics = intrinsics;
    this.setFlags = setFlags;
  }

  areSame(one: object, other: object): boolean {
    try {
      return this.intrinsics.haveSameMap(one, other);
    } catch (thrown) {
      return this.reload(thrown);
    }
  }

  isDescribed(value: object): boolean {
    try {
      return this.intrinsics.hasFastProperties(value);
    } catch (thrown) {
      return this.reload(thrown);
    }
  }

  /** The collector drops the code of a function that was not called for long, and V8 then reads its source again. */
  private reload(thrown: unknown): false {
    if (!(thrown instanceof SyntaxError)) throw thrown;
    this.intrinsics = load(this.setFlags) ?? { haveSameMap: () => false, hasFastProperties: () => false };
    return false;
  }
}

function load(setFlags: SetFlags): Intrinsics | undefined {
  // A flag that the program has set is left as it is.
  let compiled = compile();
  for (let attempt = 0; compiled === 'unreadable' && attempt < ATTEMPTS; attempt++) {
    try {
      setFlags('--allow-natives-syntax');
      compiled = compile();
    } finally {
      setFlags('--no-allow-natives-syntax');
    }
  }
  return typeof compiled === 'string' ? undefined : compiled;
}

function compile(): Intrinsics | 'unreadable' | 'unusable' {
  try {
    const intrinsics = {
      haveSameMap: new Function('one', 'other', 'return %HaveSameMap(one, other)'),
      hasFastProperties: new Function('value', 'return %HasFastProperties(value)'),
    } as Intrinsics;
    return answerAsExpected(intrinsics) ? intrinsics : 'unusable';
  } catch (thrown) {
    return thrown instanceof SyntaxError ? 'unreadable' : 'unusable';
  }
}

function answerAsExpected({ haveSameMap, hasFastProperties }: Intrinsics): boolean {
  const record = (): object => ({ field: 0 });
  const tellsApart = (make: () => object): boolean =>
    haveSameMap(make(), make()) &&
    ['added', Symbol()].every((key) => !haveSameMap(make(), Object.defineProperty(make(), key, { value: 0 })));
  return (
    tellsApart(record) &&
    tellsApart(() => [0]) &&
    hasFastProperties(record()) &&
    !hasFastProperties(Object.create(null))
  );
}
