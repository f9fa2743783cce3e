/**
 * Compares V8 hidden classes. Objects with the same hidden class have the same prototype and the same named properties,
 * including symbols and non-enumerable ones. One comparison therefore replaces listing the properties.
 *
 * The comparison is a V8 intrinsic, which compiles only under `--allow-natives-syntax`. That flag affects the whole
 * process, so it is enabled only while two functions compile. If they fail to compile or misbehave, the codec lists
 * properties instead.
 */

/** Queries about V8 hidden classes. Pass only ordinary objects and arrays: V8 may abort the process on a proxy. */
export interface HiddenClasses {
  /** Returns whether two objects have the same hidden class. Returns false if that cannot be determined. */
  areSame(one: object, other: object): boolean;
  /**
   * Returns whether the hidden class describes the object's properties. It does not for an object in dictionary mode.
   */
  isDescribed(value: object): boolean;
}

/** The type of `setFlagsFromString` from `node:v8`. */
export type SetFlags = (flags: string) => void;

interface Intrinsics {
  readonly haveSameMap: (one: object, other: object) => boolean;
  readonly hasFastProperties: (value: object) => boolean;
}

/** Retries are needed because another thread may clear the flag before this thread has compiled. */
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

  /**
   * Recompiles the intrinsics. V8 discards the bytecode of idle functions, and then fails to parse them without the
   * flag.
   */
  private reload(thrown: unknown): false {
    if (!(thrown instanceof SyntaxError)) throw thrown;
    this.intrinsics = load(this.setFlags) ?? { haveSameMap: () => false, hasFastProperties: () => false };
    return false;
  }
}

function load(setFlags: SetFlags): Intrinsics | undefined {
  // Try without changing the flag first, in case the program has enabled it itself.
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
