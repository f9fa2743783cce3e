/**
 * Replaces real clocks, timers, randomness and network calls with guards that throw while simulated code runs. Between
 * events the guards forward to the originals, and after the run they are removed. A simulation of processes gives most
 * guards a substitute to call instead of throwing.
 */
import module from 'node:module';
import { simError } from '../errors.ts';
import { mustRunOnNode } from '../runtime.ts';
import {
  type Condition,
  changesData,
  GUARDED_FUNCTIONS,
  GUARDED_GETTERS,
  GUARDED_IO,
  hasNoDate,
  TIME,
} from './guarded-apis.ts';
import { processContext } from './process-context.ts';
import { QUERIES, rememberingFiles, sqlite, statementChangesFile } from './sqlite.ts';

export type GuardCode =
  'TROUPE_SIM_TIME' | 'TROUPE_SIM_TIMER' | 'TROUPE_SIM_RANDOM' | 'TROUPE_SIM_NETWORK' | 'TROUPE_SIM_ESCAPE';
export type AnyFunction = (...args: unknown[]) => unknown;

/** Handles a call in place of a guarded function. `original` calls that function with the same receiver. */
export type Substitute = (original: AnyFunction, self: unknown, args: unknown[]) => unknown;

/** The simulated code that the guards watch. */
export interface Guarded {
  /** Whether simulated code is running now, as opposed to the simulator or the rest of the process. */
  readonly isRunning: boolean;
  /** Whether real sockets, child processes and files are rejected too. */
  readonly guardsIo?: boolean;
  /** Returns the simulated version of an API, if there is one. */
  substitute?(name: string): Substitute | undefined;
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

/** Sets a property. Returns the function that restores it. */
export function replaceProperty(holder: object, name: string, value: unknown): () => void {
  return replaceDescriptor(holder, name, { value, writable: true });
}

/** Like `replaceProperty`, for any kind of property. */
export function replaceDescriptor(holder: object, name: string, descriptor: PropertyDescriptor): () => void {
  const own = Object.getOwnPropertyDescriptor(holder, name);
  Object.defineProperty(holder, name, { ...descriptor, configurable: true, enumerable: own?.enumerable ?? false });
  return () => {
    if (own === undefined) Reflect.deleteProperty(holder, name);
    else Object.defineProperty(holder, name, own);
  };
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
    undo.push(replaceProperty(holder, name, make(original as AnyFunction)));
  };
  const replaceGetter = (holder: object, name: string, make: (original: AnyFunction) => AnyFunction): void => {
    const own = Object.getOwnPropertyDescriptor(holder, name);
    if (own?.get === undefined || own.configurable === false) return;
    Object.defineProperty(holder, name, { ...own, get: make(own.get) });
    undo.push(() => Object.defineProperty(holder, name, own));
  };
  replace(sqlite() ?? {}, 'DatabaseSync', rememberingFiles);
  for (const name of ['createTagStore', 'exec', 'prepare'])
    replace(sqlite()?.DatabaseSync.prototype ?? {}, name, rememberingFiles);
  replace(sqlite()?.DatabaseSync.prototype ?? {}, 'createTagStore', guardingTagStores);
  const io = GUARDED_IO.map(
    ([where, holder, code, names, condition]) => [where, holder, code, names, forIo(condition)] as const,
  );
  for (const [where, holder, code, names, condition] of [...GUARDED_FUNCTIONS, ...io]) {
    const at = holder() ?? {};
    for (const name of names) {
      const what = where === '' ? name : `${where}.${name}`;
      replace(at, name, (original) => guardFunction(original, { name: what, code, condition }));
    }
  }
  for (const [where, holder, names] of GUARDED_GETTERS)
    for (const name of names)
      replaceGetter(holder(), name, (original) =>
        guardFunction(original, { name: `${where}.${name}`, code: TIME, verb: 'read' }),
      );
  // `format` is a getter that returns a bound function.
  replaceGetter(
    Intl.DateTimeFormat.prototype,
    'format',
    (original) =>
      function (this: unknown) {
        const format = original.call(this) as AnyFunction;
        return guardFunction(format, {
          name: 'Intl.DateTimeFormat#format without a date',
          code: TIME,
          condition: hasNoDate,
        });
      },
  );
  // `new Date(value)` does not read the clock.
  const newDate: Rule = { name: 'new Date()', code: TIME, condition: (args) => args.length === 0 };
  replace(globalThis, 'Date', (original) => guardFunction(original, { name: 'Date()', code: TIME }, newDate));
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

const isInProcess = (): boolean => processContext.getStore() !== undefined;

/** Limits a condition to the runs that guard I/O. */
function forIo(condition: Condition | undefined): Condition {
  return (args, self) => (guarding?.guarded.guardsIo === true || isInProcess()) && (condition?.(args, self) ?? true);
}

/** Each of SQLite's tag stores has a prototype of its own. */
function guardingTagStores(create: AnyFunction): AnyFunction {
  return function (this: unknown, ...args) {
    const store = create.apply(this, args) as object;
    for (const name of QUERIES) {
      const rule: Rule = {
        name: `SQLTagStore.${name}`,
        code: 'TROUPE_SIM_ESCAPE',
        condition: forIo(statementChangesFile),
      };
      replaceProperty(store, name, guardFunction(Reflect.get(store, name), rule));
    }
    return store;
  };
}

const reporters = new WeakSet<AnyFunction>();

/** Wraps a function of `AWAITED`, unless it is already wrapped. */
function reporting(original: AnyFunction): AnyFunction {
  if (reporters.has(original)) return original;
  const apply = (target: AnyFunction, self: unknown, args: unknown[]): unknown => {
    if (guarding?.guarded.isRunning === true) guarding.guarded.disturb(apply as AnyFunction);
    return Reflect.apply(target, self, args);
  };
  const reporter = new Proxy(original, { apply });
  reporters.add(reporter);
  return reporter;
}

/** The calls of an API that simulated code must not make. */
interface Rule {
  readonly name: string;
  readonly code: GuardCode;
  readonly verb?: 'read';
  readonly condition?: Condition | undefined;
}

/**
 * Returns the substitute for a call, or `undefined` if the real function may run. Otherwise it throws an error whose
 * stack starts at the caller of `entry`.
 */
function intercept(rule: Rule, entry: object, args: readonly unknown[], self?: unknown): Substitute | undefined {
  if (guarding === undefined) return undefined;
  const { guarded, instead, onBreach } = guarding;
  const { name, code, verb = 'call', condition } = rule;
  const isSimulated =
    guarded.isRunning || (isInProcess() && (code === 'TROUPE_SIM_NETWORK' || changesData(name, args)));
  if (!isSimulated || condition?.(args, self) === false) return undefined;
  const substitute = guarded.substitute?.(name);
  if (substitute !== undefined) return substitute;
  const error = guarded.isRunning
    ? simError(code, `Cannot ${verb} ${name} in a simulated run. ${instead[code]}.`)
    : simError('TROUPE_SIM_ESCAPE', `Cannot call ${name} outside virtual time. The code awaited something real.`);
  Error.captureStackTrace(error, entry as AnyFunction);
  onBreach(error);
  throw error;
}

/** Wraps a function in a proxy, which keeps properties such as `setTimeout[promisify.custom]`. */
function guardFunction(original: AnyFunction, rule: Rule, ruleForNew = rule): AnyFunction {
  const handler = {
    apply(target: AnyFunction, self: unknown, args: unknown[]): unknown {
      const substitute = intercept(rule, handler.apply, args, self);
      if (substitute === undefined) return Reflect.apply(target, self, args);
      return substitute((...given) => Reflect.apply(target, self, given), self, args);
    },
    construct(target: AnyFunction, args: unknown[], newTarget: AnyFunction): object {
      const substitute = intercept(ruleForNew, handler.construct, args);
      if (substitute === undefined) return Reflect.construct(target, args, newTarget) as object;
      return substitute((...given) => Reflect.construct(target, given, newTarget), undefined, args) as object;
    },
    get(target: AnyFunction, key: string | symbol, receiver: unknown): unknown {
      const value: unknown = Reflect.get(target, key, receiver);
      return (key === 'bigint' || key === 'rss') && typeof value === 'function'
        ? guardFunction(value as AnyFunction, { ...rule, name: `${rule.name}.${key}` })
        : value;
    },
  };
  return new Proxy(original, handler);
}
