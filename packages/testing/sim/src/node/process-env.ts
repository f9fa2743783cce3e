/** Gives each incarnation its own `process.env`: the real variables, with its own changes on top. */

/** The machine's proxy is not part of the simulated network. */
const PROXY = /^(npm_config_)?((https?|all)_)?proxy$/i;

type Key = string | symbol;

/** @param owner Returns the running incarnation, or `undefined` for code that uses the real variables. */
export function separateEnv(real: NodeJS.ProcessEnv, owner: () => object | undefined): NodeJS.ProcessEnv {
  const changesByOwner = new WeakMap<object, Map<Key, string | undefined>>();

  function changes(): Map<Key, string | undefined> | undefined {
    const running = owner();
    if (running === undefined) return undefined;
    if (!changesByOwner.has(running)) changesByOwner.set(running, new Map());
    return changesByOwner.get(running);
  }

  function read(key: Key): unknown {
    const own = changes();
    const isOwn = own !== undefined && (own.has(key) || PROXY.test(String(key)));
    return isOwn ? own.get(key) : Reflect.get(real, key);
  }

  /** Returns `false` if no process is running. */
  function change(key: Key, value: string | undefined): boolean {
    return changes()?.set(key, value) !== undefined;
  }

  const write = (key: Key, value: unknown): boolean => change(key, String(value)) || Reflect.set(real, key, value);

  return new Proxy(real, {
    get: (_real, key) => read(key),
    has: (_real, key) => read(key) !== undefined,
    set: (_real, key, value) => write(key, value),
    defineProperty: (_real, key, { value }) => write(key, value),
    deleteProperty: (_real, key) => change(key, undefined) || Reflect.deleteProperty(real, key),
    ownKeys: () =>
      [...new Set([...Object.keys(real), ...(changes()?.keys() ?? [])])].filter((key) => read(key) !== undefined),
    getOwnPropertyDescriptor(_real, key) {
      const value = read(key);
      return typeof value === 'string' ? { value, writable: true, enumerable: true, configurable: true } : undefined;
    },
  });
}
