/**
 * Replaces real clocks, timers, randomness and network calls with guards that throw while simulated code runs. Between
 * events the guards forward to the originals, and after the run they are removed.
 */
import module from 'node:module';
import { simError } from '../errors.ts';
import { mustRunOnNode } from '../runtime.ts';
import { type Condition, GUARDED_FUNCTIONS, GUARDED_GETTERS, GUARDED_IO, hasNoDate } from './guarded-apis.ts';

export type GuardCode =
  | 'TROUPE_SIM_TIME'
  | 'TROUPE_SIM_TIMER'
  | 'TROUPE_SIM_RANDOM'
  | 'TROUPE_SIM_NETWORK'
  | 'TROUPE_SIM_ESCAPE';
export type AnyFunction = (...args: unknown[]) => unknown;

/** The simulated code that the guards watch. */
export interface Guarded {
  /** Whether simulated code is running now, as opposed to the simulator or the rest of the process. */
  readonly isRunning: boolean;
  /** Whether real sockets, child processes and files are rejected too. */
  readonly guardsIo?: boolean;
  /**
   * Reports a `process.nextTick` or `queueMicrotask` call, which promise hooks miss. `entry` is the guard's stack
   * frame.
   */
  disturb(entry: AnyFunction): void;
}

/**
 * Functions that defer work without real time. Calls are reported to `Guarded.disturb`, which waits for or rejects
 * them.
 */
const AWAITED: readonly (readonly [holder: () => object, name: string])[] = [
  [() => globalThis, 'queueMicrotask'],
  [() => process, 'nextTick'],
];

interface Guarding {
  readonly guarded: Guarded;
  /** The alternative to recommend for each error code. */
  readonly instead: Readonly<Record<GuardCode, string>>;
  readonly onBreach: (error: Error) => void;
}

/**
 * The current target of the guards. It is shared by the whole thread, so a guard that a module captured earlier (as in
 * `const { random } = Math`) still works in later runs.
 */
let guarding: Guarding | undefined;

/**
 * Installs the guards, or temporarily points installed guards at other code.
 *
 * @param instead The alternative to recommend for each error code.
 * @param onBreach Called for every rejected call, because simulated code may catch the error.
 * @returns A function that restores the previous state.
 */
export function installGuards(
  guarded: Guarded,
  instead: Guarding['instead'],
  onBreach: Guarding['onBreach'] = () => {},
): () => void {
  const before = guarding;
  const lower = before === undefined ? replaceAll() : undefined;
  guarding = { guarded, instead, onBreach };
  return () => {
    guarding = before;
    lower?.();
  };
}

function forbid(what: string, code: GuardCode, entry: AnyFunction): void {
  if (guarding?.guarded.isRunning !== true) return;
  const instead = guarding.instead[code];
  const error = simError(code, `Cannot ${what} in a simulated run. ${instead}.`);
  Error.captureStackTrace(error, entry);
  guarding.onBreach(error);
  throw error;
}

/** @returns a function that restores the originals. */
function replaceAll(): () => void {
  mustRunOnNode();
  const undo: (() => void)[] = [];
  const replace = (holder: object, name: string, make: (original: AnyFunction) => unknown): void => {
    const own = Object.getOwnPropertyDescriptor(holder, name);
    const original = (holder as Record<string, unknown>)[name];
    // A non-configurable function forwards to a guarded one: `getRandomValues` in node:crypto calls globalThis.crypto.
    if (typeof original !== 'function' || own?.configurable === false) return;
    Object.defineProperty(holder, name, {
      value: make(original as AnyFunction),
      writable: true,
      configurable: true,
      enumerable: own?.enumerable ?? false,
    });
    undo.push(() => {
      if (own === undefined) delete (holder as Record<string, unknown>)[name];
      else Object.defineProperty(holder, name, own);
    });
  };
  const replaceGetter = (holder: object, name: string, make: (original: AnyFunction) => AnyFunction): void => {
    const own = Object.getOwnPropertyDescriptor(holder, name);
    if (own?.get === undefined || own.configurable === false) return;
    Object.defineProperty(holder, name, { ...own, get: make(own.get) });
    undo.push(() => Object.defineProperty(holder, name, own));
  };
  const io = GUARDED_IO.map(([where, holder, code, names, condition]) => {
    const isGuarded: Condition = (args, self) =>
      guarding?.guarded.guardsIo === true && (condition?.(args, self) ?? true);
    return [where, holder, code, names, isGuarded] as const;
  });
  for (const [where, holder, code, names, condition] of [...GUARDED_FUNCTIONS, ...io]) {
    const at = holder() ?? {};
    for (const name of names) {
      const what = where === '' ? name : `${where}.${name}`;
      replace(at, name, (original) => forbidden(original, `call ${what}`, code, condition));
    }
  }
  for (const [where, holder, names] of GUARDED_GETTERS)
    for (const name of names)
      replaceGetter(holder(), name, (original) => forbidden(original, `read ${where}.${name}`, 'TROUPE_SIM_TIME'));
  // `format` is a getter that returns a bound function.
  replaceGetter(
    Intl.DateTimeFormat.prototype,
    'format',
    (original) =>
      function (this: unknown) {
        const format = original.call(this) as AnyFunction;
        return forbidden(format, 'call Intl.DateTimeFormat#format without a date', 'TROUPE_SIM_TIME', hasNoDate);
      },
  );
  replace(globalThis, 'Date', guardedDate);
  replace(Date.prototype, 'constructor', () => Date);
  for (const [holder, name] of AWAITED) {
    replace(holder(), name, reporting);
    // Vitest assigns the original `process.nextTick` when it reports progress, which must not remove the guard.
    let guard: AnyFunction = Reflect.get(holder(), name);
    Object.defineProperty(holder(), name, {
      get: () => guard,
      set: (value: AnyFunction) => (guard = reporting(value)),
    });
  }
  module.syncBuiltinESMExports();
  return () => {
    for (const restore of undo.reverse()) restore();
    module.syncBuiltinESMExports();
  };
}

const reporters = new WeakSet<AnyFunction>();

/** Wraps a function of `AWAITED`, unless it is already wrapped. */
function reporting(original: AnyFunction): AnyFunction {
  if (reporters.has(original)) return original;
  const reporter = checked(original, (entry) => {
    if (guarding?.guarded.isRunning === true) guarding.guarded.disturb(entry);
  });
  reporters.add(reporter);
  return reporter;
}

/** Checks a call. `entry` is the guard function, used to make stack traces start at its caller. */
type Check = (entry: AnyFunction, args: readonly unknown[], self?: unknown) => void;

/** Wraps a function so that simulated code cannot call it, or cannot call it with arguments that meet `condition`. */
function forbidden(original: AnyFunction, what: string, code: GuardCode, condition?: Condition): AnyFunction {
  return checked(original, (entry, args, self) => {
    if (guarding?.guarded.isRunning === true && (condition?.(args, self) ?? true)) forbid(what, code, entry);
  });
}

/**
 * Wraps a function in a proxy, which keeps properties such as `process.hrtime.bigint` and
 * `setTimeout[promisify.custom]`.
 */
function checked(original: AnyFunction, check: Check): AnyFunction {
  const handler = {
    apply(target: AnyFunction, self: unknown, args: unknown[]): unknown {
      check(handler.apply as AnyFunction, args, self);
      return Reflect.apply(target, self, args);
    },
    construct(target: AnyFunction, args: unknown[], newTarget: AnyFunction): object {
      check(handler.construct as AnyFunction, args);
      return Reflect.construct(target, args, newTarget) as object;
    },
    get(target: AnyFunction, key: string | symbol, receiver: unknown): unknown {
      const value: unknown = Reflect.get(target, key, receiver);
      return (key === 'bigint' || key === 'rss') && typeof value === 'function'
        ? checked(value as AnyFunction, check)
        : value;
    },
  };
  return new Proxy(original, handler);
}

/** Guards only the uses of `Date` that read the clock. `new Date(value)` is allowed. */
function guardedDate(original: AnyFunction): unknown {
  const handler = {
    construct(target: AnyFunction, args: unknown[], newTarget: AnyFunction): object {
      if (args.length === 0) forbid('call new Date()', 'TROUPE_SIM_TIME', handler.construct as AnyFunction);
      return Reflect.construct(target, args, newTarget) as object;
    },
    apply(target: AnyFunction, self: unknown, args: unknown[]): unknown {
      forbid('call Date()', 'TROUPE_SIM_TIME', handler.apply as AnyFunction);
      return Reflect.apply(target, self, args);
    },
  };
  return new Proxy(original, handler);
}
