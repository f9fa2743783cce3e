/**
 * Gives a thread that has its own modules its own global variables too. Its `globalThis` is a view of the real one that
 * keeps changes to itself. An accessor on the real object lets code read such a variable by its bare name.
 */
import { replaceDescriptor } from '../guards/guards.ts';

type Key = string | symbol;

const real = globalThis;

/**
 * @param owner Returns the running thread, or `undefined` for code that uses the real variables.
 * @returns A function that removes all variables of threads.
 */
export function separateGlobals(owner: () => object | undefined): () => void {
  const scopes = new Map<object | undefined, object>();
  /** The real variables that an accessor has replaced. */
  const shared: object = Object.create(null);
  const accessors = new Map<Key, () => unknown>();
  const sharedHolder = (key: Key): object => (accessors.has(key) ? shared : real);

  function expose(key: Key): void {
    const before = Object.getOwnPropertyDescriptor(real, key);
    if (typeof key === 'symbol' || accessors.has(key) || before?.configurable === false) return;
    if (before !== undefined) Reflect.set(shared, key, Reflect.get(real, key));
    const get = (): unknown => Reflect.get(scopes.get(owner()) ?? shared, key);
    const set = (value: unknown): void => void Reflect.set(owner() === undefined ? shared : current(), key, value);
    accessors.set(key, get);
    Object.defineProperty(real, key, { get, set, configurable: true });
  }

  function viewOf(own: object): object {
    const holder = (key: Key): object => (key in own ? own : sharedHolder(key));
    return new Proxy(own, {
      get: (_own, key) => Reflect.get(holder(key), key),
      has: (_own, key) => key in holder(key),
      set(_own, key, value) {
        expose(key);
        return Reflect.set(own, key, value);
      },
      defineProperty(_own, key, descriptor) {
        expose(key);
        return Reflect.defineProperty(own, key, descriptor);
      },
      getOwnPropertyDescriptor(_own, key) {
        const found = Object.getOwnPropertyDescriptor(holder(key), key);
        return key in own ? found : found && { ...found, configurable: true };
      },
      getPrototypeOf: () => Object.getPrototypeOf(real),
      ownKeys: () =>
        [...new Set([...Reflect.ownKeys(real), ...Reflect.ownKeys(own)])].filter((key) => key in holder(key)),
    });
  }

  function current(): object {
    const thread = owner();
    if (thread !== undefined && !scopes.has(thread)) scopes.set(thread, viewOf(Object.create(null)));
    return scopes.get(thread) ?? real;
  }

  const undo = ['globalThis', 'global'].map((name) => replaceDescriptor(real, name, { get: current, set() {} }));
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
  };
}
