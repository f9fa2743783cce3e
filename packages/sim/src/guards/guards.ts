/**
 * Replaces real clocks, timers, randomness and network calls with guards that throw while simulated code runs. Between
 * events the guards forward to the originals, and after the run they are removed.
 */
import { createRequire, syncBuiltinESMExports } from 'node:module';
import { scheduler } from 'node:timers/promises';
import { simError } from '../errors.ts';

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
  /**
   * Reports a `process.nextTick` or `queueMicrotask` call, which promise hooks miss. `entry` is the guard's stack
   * frame.
   */
  disturb(entry: AnyFunction): void;
}

const require = createRequire(import.meta.url);
/** Returns a built-in module's CommonJS exports. Changes to them reach `import` after `syncBuiltinESMExports`. */
const builtin = (name: string): object => require(name) as object;

/** The guarded functions: their owner's name, the owner, the error code, and the function names. */
const GUARDED: readonly (readonly [where: string, holder: () => object, code: GuardCode, names: readonly string[]])[] =
  [
    ['Math', () => Math, 'TROUPE_SIM_RANDOM', ['random']],
    ['performance', () => performance, 'TROUPE_SIM_TIME', ['now', 'mark', 'measure', 'eventLoopUtilization']],
    ['process', () => process, 'TROUPE_SIM_TIME', ['hrtime', 'uptime']],
    ['AbortSignal', () => AbortSignal, 'TROUPE_SIM_TIMER', ['timeout']],
    ['', () => globalThis, 'TROUPE_SIM_TIMER', ['setTimeout', 'setInterval', 'setImmediate']],
    ['', () => globalThis, 'TROUPE_SIM_NETWORK', ['fetch']],
    ['timers', () => builtin('node:timers'), 'TROUPE_SIM_TIMER', ['setTimeout', 'setInterval', 'setImmediate']],
    [
      'timers/promises',
      () => builtin('node:timers/promises'),
      'TROUPE_SIM_TIMER',
      ['setTimeout', 'setInterval', 'setImmediate'],
    ],
    ['scheduler', () => scheduler, 'TROUPE_SIM_TIMER', ['wait', 'yield']],
    ['worker_threads', () => builtin('node:worker_threads'), 'TROUPE_SIM_ESCAPE', ['Worker']],
    ['crypto', () => globalThis.crypto, 'TROUPE_SIM_RANDOM', ['getRandomValues', 'randomUUID']],
    ['crypto.subtle', () => globalThis.crypto.subtle, 'TROUPE_SIM_RANDOM', ['generateKey']],
    [
      'crypto',
      () => builtin('node:crypto'),
      'TROUPE_SIM_RANDOM',
      [
        'randomBytes',
        'randomFill',
        'randomFillSync',
        'randomInt',
        'randomUUID',
        'getRandomValues',
        'generateKey',
        'generateKeySync',
        'generateKeyPair',
        'generateKeyPairSync',
        'generatePrime',
        'generatePrimeSync',
      ],
    ],
  ];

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

function refuse(what: string, code: GuardCode, entry: AnyFunction): void {
  if (guarding?.guarded.isRunning !== true) return;
  const instead = guarding.instead[code];
  const error = simError(code, `Cannot call ${what} in a simulated run. ${instead}.`);
  Error.captureStackTrace(error, entry);
  guarding.onBreach(error);
  throw error;
}

/** @returns a function that restores the originals. */
function replaceAll(): () => void {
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
  for (const [where, holder, code, names] of GUARDED) {
    const at = holder();
    for (const name of names) {
      const what = where === '' ? name : `${where}.${name}`;
      replace(at, name, (original) => checked(original, (entry) => refuse(what, code, entry)));
    }
  }
  replace(globalThis, 'Date', guardedDate);
  for (const [holder, name] of AWAITED) {
    replace(holder(), name, (original) =>
      checked(original, (entry) => {
        if (guarding?.guarded.isRunning === true) guarding.guarded.disturb(entry);
      }),
    );
  }
  syncBuiltinESMExports();
  return () => {
    for (const restore of undo.reverse()) restore();
    syncBuiltinESMExports();
  };
}

/** Checks a call. `entry` is the guard function, used to make stack traces start at its caller. */
type Check = (entry: AnyFunction) => void;

/**
 * Wraps a function in a proxy, which keeps properties such as `process.hrtime.bigint` and
 * `setTimeout[promisify.custom]`.
 */
function checked(original: AnyFunction, check: Check): AnyFunction {
  const handler = {
    apply(target: AnyFunction, self: unknown, args: unknown[]): unknown {
      check(handler.apply as AnyFunction);
      return Reflect.apply(target, self, args);
    },
    construct(target: AnyFunction, args: unknown[], newTarget: AnyFunction): object {
      check(handler.construct as AnyFunction);
      return Reflect.construct(target, args, newTarget) as object;
    },
    get(target: AnyFunction, key: string | symbol, receiver: unknown): unknown {
      const value: unknown = Reflect.get(target, key, receiver);
      return key === 'bigint' && typeof value === 'function' ? checked(value as AnyFunction, check) : value;
    },
  };
  return new Proxy(original, handler);
}

/** Guards only the uses of `Date` that read the clock. `new Date(value)` is allowed. */
function guardedDate(original: AnyFunction): unknown {
  const now = checked((original as unknown as DateConstructor).now as AnyFunction, (entry) =>
    refuse('Date.now', 'TROUPE_SIM_TIME', entry),
  );
  const handler = {
    construct(target: AnyFunction, args: unknown[], newTarget: AnyFunction): object {
      if (args.length === 0) refuse('new Date()', 'TROUPE_SIM_TIME', handler.construct as AnyFunction);
      return Reflect.construct(target, args, newTarget) as object;
    },
    apply(target: AnyFunction, self: unknown, args: unknown[]): unknown {
      refuse('Date()', 'TROUPE_SIM_TIME', handler.apply as AnyFunction);
      return Reflect.apply(target, self, args);
    },
    get: (target: AnyFunction, key: string | symbol, receiver: unknown): unknown =>
      key === 'now' ? now : Reflect.get(target, key, receiver),
  };
  return new Proxy(original, handler);
}
