/**
 * Completes the jobs of `crypto`, `zlib` and WebAssembly at a chosen virtual time. The computation is real, and virtual
 * time stands still during it. Like timers, jobs are adopted when Node.js creates them.
 */
import { DELAY } from '../choices/priority-chooser.ts';
import { POOLED } from '../guards/guarded-apis.ts';
import type { AnyFunction } from '../guards/guards.ts';
import type { SimThread } from './sim-thread.ts';
import { allowed, type Call, override, type StandIns } from './stand-in.ts';

/** A job takes 1 to this many ticks. */
const JOB_TICKS_MAX = 20;

interface CryptoJob {
  ondone?: AnyFunction;
  run(): unknown;
}

type ZlibHandle = Record<'init' | 'writeSync' | 'close', AnyFunction>;

// Instantiation runs the module's start function, so only the compilation may happen between events.
async function instantiate(_call: Call, source: unknown, imports: unknown): Promise<unknown> {
  const { Instance, Module, compile } = Reflect.get(globalThis, 'WebAssembly');
  if (source instanceof Module) return new Instance(source, imports);
  const module = await compile(source);
  return { module, instance: new Instance(module, imports) };
}

export const THREAD_POOL: StandIns = {
  ...allowed('crypto.', POOLED.crypto),
  ...allowed('crypto.subtle.', POOLED.subtle),
  ...allowed('zlib.', POOLED.zlib),
  'WebAssembly.compile': ({ thread, original }, ...args) => settleLater(thread, original(...args) as Promise<unknown>),
  'WebAssembly.instantiate': instantiate,
};

/** Runs the callback of a job after a chosen delay. */
export function completeJob(thread: SimThread, callback: () => void): void {
  const { world, label } = thread.host;
  thread.complete(1 + world.choose(`${DELAY}thread pool of ${label}`, JOB_TICKS_MAX), 'thread pool', callback);
}

/** A job reports to its `ondone` callback, returns a promise, or is synchronous. */
export function adoptCryptoJob(thread: SimThread, job: CryptoJob): void {
  const { run } = job;
  job.run = () => {
    const { ondone } = job;
    const result = run.call(job);
    if (result instanceof Promise) return settleLater(thread, result);
    if (ondone === undefined) return result;
    let results: unknown[] = [];
    const { promise, resolve } = Promise.withResolvers<void>();
    job.ondone = (...args) => {
      results = args;
      resolve();
    };
    thread.host.cluster.loop.block(() => promise);
    completeJob(thread, () => ondone.apply(job, results));
    return result;
  };
}

/** Turns the asynchronous writes of a compression stream into synchronous ones in later events. */
export function adoptZlib(thread: SimThread, handle: ZlibHandle): void {
  const { init, close } = handle;
  let onWritten: AnyFunction;
  let isClosed = false;
  override(handle, {
    init(...args: unknown[]) {
      onWritten = args.find((argument) => typeof argument === 'function') as AnyFunction;
      return init.apply(handle, args);
    },
    close() {
      isClosed = true;
      close.call(handle);
    },
    write: (...args: unknown[]) =>
      completeJob(thread, () => {
        if (isClosed) return void onWritten.call(handle);
        handle.writeSync(...args);
        // A write that fails reports its error and closes the handle.
        if (!isClosed) onWritten.call(handle);
      }),
  });
}

function settleLater(thread: SimThread, real: Promise<unknown>): Promise<unknown> {
  const settled = Promise.allSettled([real]);
  thread.host.cluster.loop.block(async () => void (await settled));
  return new Promise((resolve) => completeJob(thread, () => resolve(real)));
}
