import type { Bench } from './outcome.ts';

/** Returns the heap size in bytes after full garbage collection. Needs `--expose-gc`. */
export function liveHeapBytes(): number {
  if (globalThis.gc === undefined) throw new Error('gc() is not available. Run node with --expose-gc.');
  for (let round = 0; round < 3; round++) globalThis.gc();
  return process.memoryUsage().heapUsed;
}

/** Builds the `idle-actor-bytes` workload from a subject's functions to create, check and stop actors. */
export function idleActorBytes<A>(actors: {
  create(index: number): A | Promise<A>;
  alive(actor: A): boolean | Promise<boolean>;
  stop(actors: readonly A[]): unknown;
}): Bench {
  return {
    async run(count) {
      const kept = new Array<A>(count);
      const before = liveHeapBytes();
      const started = performance.now();
      for (let i = 0; i < count; i++) kept[i] = await actors.create(i);
      const milliseconds = performance.now() - started;
      const bytes = (liveHeapBytes() - before) / count;
      let alive = 0;
      for (const actor of kept) if (await actors.alive(actor)) alive++;
      await actors.stop(kept);
      return { sent: count, handled: alive, milliseconds, figures: { 'idle-actor-bytes': bytes } };
    },
  };
}
