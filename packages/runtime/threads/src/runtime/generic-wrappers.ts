/**
 * Works around this V8 crash:
 * 1. A thread loads a `.ts` file. Node.js strips its types using WebAssembly, which calls JavaScript.
 * 2. After about a thousand such calls V8 compiles a wrapper. It frees the wrapper when the last thread using it exits.
 * 3. Occasionally the page is missing from V8's code page table, and the process aborts with `Check failed:
 * jit_page.has_value()`.
 *
 * A flag raises the number of calls so far that V8 keeps using its generic wrapper. But while any flag is changed, V8
 * rejects the precompiled code of Node's built-in modules, and a new thread takes half as long again to start. V8 reads
 * the flag when it creates a WebAssembly instance, so a node sets it only for that moment.
 */

const FLAG = '--wasm-wrapper-tiering-budget';
const GENERIC = `${FLAG}=2000000000`;
/** V8's default. */
const TIERED = `${FLAG}=1000`;

/** Counts the threads of this process that need the flag, in memory that is passed to every node. */
export const flagHolders: Int32Array = new Int32Array(new SharedArrayBuffer(4));

/** Sets the flag permanently. Call it before starting threads that do not run `GUARD_INSTANCES`. */
export function keepGenericWrappers(): void {
  Atomics.add(flagHolders, 0, 1);
  process.getBuiltinModule('node:v8').setFlagsFromString(GENERIC);
}

/**
 * The source of a function that takes `flagHolders`, and makes its thread set the flag for every WebAssembly instance.
 * The flag stays set if other code had set it, after an asynchronous instantiation, and with `--frozen-intrinsics`.
 */
export const GUARD_INSTANCES = `(holders) => {
  if (globalThis.WebAssembly === undefined || process.versions.bun !== undefined) return;
  const v8 = () => process.getBuiltinModule('node:v8');
  const hold = () => {
    const isFirst = Atomics.add(holders, 0, 1) === 0;
    const before = v8().cachedDataVersionTag();
    v8().setFlagsFromString('${GENERIC}');
    if (isFirst && v8().cachedDataVersionTag() === before) Atomics.add(holders, 0, 1);
  };
  const release = () => {
    if (Atomics.sub(holders, 0, 1) > 1) return;
    v8().setFlagsFromString('${TIERED}');
    if (Atomics.load(holders, 0) > 0) v8().setFlagsFromString('${GENERIC}');
  };
  if (Object.getOwnPropertyDescriptor(WebAssembly, 'Instance').writable !== true) return hold();
  WebAssembly.Instance = new Proxy(WebAssembly.Instance, {
    construct(...call) {
      hold();
      try {
        return Reflect.construct(...call);
      } finally {
        release();
      }
    },
  });
  Reflect.defineProperty(WebAssembly.Instance.prototype, 'constructor', { value: WebAssembly.Instance });
  for (const name of ['instantiate', 'instantiateStreaming'].filter((name) => name in WebAssembly))
    WebAssembly[name] = new Proxy(WebAssembly[name], { apply: (...call) => (hold(), Reflect.apply(...call)) });
}`;
