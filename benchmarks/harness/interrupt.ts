import { setMaxListeners } from 'node:events';

const SIGNALS = ['SIGINT', 'SIGTERM'] as const;

/** Until it is disposed, SIGINT and SIGTERM abort `signal` instead of ending the process. The reason is their name. */
export function watchInterrupt(): Disposable & { readonly signal: AbortSignal } {
  const controller = new AbortController();
  // Every subject of a workload listens.
  setMaxListeners(0, controller.signal);
  const abort = (name: NodeJS.Signals): void => controller.abort(name);
  // Ctrl+C arrives twice: from the terminal, and from npm.
  for (const name of SIGNALS) process.on(name, abort);
  return {
    signal: controller.signal,
    [Symbol.dispose]() {
      for (const name of SIGNALS) process.off(name, abort);
    },
  };
}
