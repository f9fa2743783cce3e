const settled = Promise.resolve();

/** Runs a function in a microtask. Faster than `queueMicrotask`, which creates an async resource on every call. */
export function soon(run: () => void): void {
  void settled.then(run);
}
