/**
 * Gives a thread that has its own modules its own global variables too. Its `globalThis` is a view of the real one that
 * keeps changes to itself. An accessor on the real object lets code read such a variable by its bare name.
 * Its `process` is such a view too.
 */
import { replaceDescriptor } from '../guards/guards.ts';
import { REAL_PROCESS } from '../guards/process-object.ts';

type Key = string | symbol;

const real = globalThis;

/**
 * @param owner Returns the running thread, or `undefined` for code that uses the real variables.
 * @returns A function that removes all variables of threads.
 */
export function separateGlobals(owner: () => object | undefined): () => void {
  const scopes = new Map<object | undefined, object>();
  const processes = new Map<object | undefined, object>();
  /** The real variables that an accessor has replaced. */
  const shared: object = Object.create(null);
  const accessors = new Map<Key, () => unknown>();
  const sharedHolder = (key: Key): object => (accessors.has(key) ? shared : real);

  function expose(key: Key): void {
    const before = Object.getOwnPropertyDescriptor(real, key);
    if (typeof key === 'symbol' || key === 'process' || accessors.has(key) || before?.configurable === false) return;
    if (before !== undefined) Reflect.set(shared, key, Reflect.get(real, key));
    const get = (): unknown => Reflect.get(scopes.get(owner()) ?? shared, key);
    const set = (value: unknown): void => void Reflect.set(owner() === undefined ? shared : current(), key, value);
    accessors.set(key, get);
    Object.defineProperty(real, key, { get, set, configurable: true });
  }

  function current(): object {
    const thread = owner();
    if (thread !== undefined && !scopes.has(thread)) scopes.set(thread, viewOf(real, sharedHolder, expose));
    return scopes.get(thread) ?? real;
  }

  function currentProcess(): object {
    const thread = owner();
    if (thread !== undefined && !processes.has(thread)) processes.set(thread, viewOf(REAL_PROCESS));
    return processes.get(thread) ?? REAL_PROCESS;
  }

  const undo = ['globalThis', 'global'].map((name) => replaceDescriptor(real, name, { get: current, set() {} }));
  undo.push(replaceDescriptor(real, 'process', { get: currentProcess, set() {} }));
  return () => {
    for (const restore of undo) restore();
    for (const [key, get] of accessors) {
      // Removing the guards may have restored the variable already.
      if (Object.getOwnPropertyDescriptor(real, key)?.get !== get) continue;
      if (key in shared) Object.defineProperty(real, key, { value: Reflect.get(shared, key), writable: true });
      else Reflect.deleteProperty(real, key);
    }
    accessors.clear();
    scopes.clear();
    processes.clear();
  };
}

/** Returns a view of `base` that keeps changes to itself. */
function viewOf(base: object, sharedHolder = (_key: Key) => base, onChange?: (key: Key) => void): object {
  const own: object = Object.create(null);
  const holder = (key: Key): object => (key in own ? own : sharedHolder(key));
  return new Proxy(own, {
    get: (_own, key) => Reflect.get(holder(key), key),
    has: (_own, key) => key in holder(key),
    set(_own, key, value) {
      onChange?.(key);
      return Reflect.set(own, key, value);
    },
    defineProperty(_own, key, descriptor) {
      onChange?.(key);
      return Reflect.defineProperty(own, key, descriptor);
    },
    getOwnPropertyDescriptor(_own, key) {
      const found = Object.getOwnPropertyDescriptor(holder(key), key);
      return key in own ? found : found && { ...found, configurable: true };
    },
    getPrototypeOf: () => Object.getPrototypeOf(base),
    ownKeys: () =>
      [...new Set([...Reflect.ownKeys(base), ...Reflect.ownKeys(own)])].filter((key) => key in holder(key)),
  });
}
