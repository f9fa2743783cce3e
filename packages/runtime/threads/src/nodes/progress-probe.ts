/**
 * Distinguishes many calls that compute from one call that hangs, on a node whose event loop is blocked.
 *
 * Handlers that await the same promise continue in one run of microtasks, and the runtime sees none of them end before
 * the last has run. So the watchdog interrupts the thread through the inspector, which needs no open port. The thread
 * then compares its async context with those of earlier interruptions, and counts a new one as a heartbeat. There are
 * only so many calls, so loops that take turns in microtasks are still found.
 */

import { clearTimeout, setImmediate, setTimeout } from 'node:timers';
import type { Worker } from 'node:worker_threads';
import { delayExit } from '../runtime/thread-gate.ts';

const PROBE = 'troupe.progress-probe';
const REQUEST = JSON.stringify({
  id: 1,
  method: 'Runtime.evaluate',
  params: { expression: `void globalThis[Symbol.for('${PROBE}')]?.()`, silent: true },
});
/** A thread in a native call does not answer. In milliseconds. */
const ANSWER_TIMEOUT = 500;
/** All code without an async context counts as one call. */
const UNKNOWN_CALL = {};

/**
 * Makes the calling thread answer probes.
 *
 * @param currentCall Returns an object that identifies the running call, if there is one.
 * @returns a function to call when the event loop has run
 */
export function answerProbes(currentCall: () => object | undefined, onProgress: () => void): () => void {
  let seen: WeakSet<object> | undefined;
  Reflect.set(globalThis, Symbol.for(PROBE), () => {
    const call = currentCall() ?? UNKNOWN_CALL;
    if (seen?.has(call)) return;
    // The first call may have been running all the time.
    if (seen !== undefined) onProgress();
    (seen ??= new WeakSet()).add(call);
  });
  return () => {
    seen = undefined;
  };
}

/** Interrupts a thread, and resolves when it has answered. It does nothing if the runtime has no inspector for workers. */
export async function probe({ threadId }: Worker): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  const timer = setTimeout(resolve, ANSWER_TIMEOUT).unref();
  const answer = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  // An exiting process terminates each thread only once. During a probe, that would end only the probe's script.
  // The inspector delivers the answer by an interrupt, also during this wait.
  const allowExit = delayExit((limit) => Atomics.wait(answer, 0, 0, Math.min(limit, ANSWER_TIMEOUT)));
  let session: import('node:inspector').Session | undefined;
  try {
    session = new (process.getBuiltinModule('node:inspector').Session)();
    session.connect();
    session.on('NodeWorker.attachedToWorker', ({ params: { sessionId, workerInfo } }) => {
      if (workerInfo.title.startsWith(`[worker ${threadId}]`))
        session?.post('NodeWorker.sendMessageToWorker', { sessionId, message: REQUEST });
      // Detach now, because the thread may be exiting later. Its answer still arrives.
      session?.post('NodeWorker.detach', { sessionId });
    });
    session.on('NodeWorker.receivedMessageFromWorker', () => {
      Atomics.store(answer, 0, 1);
      Atomics.notify(answer, 0);
      // The session must not be closed inside its own callback.
      setImmediate(resolve);
    });
    session.post('NodeWorker.enable', { waitForDebuggerOnStart: false }, (error) => error && setImmediate(resolve));
    session.post('NodeWorker.disable');
    await promise;
  } catch {
    // The watchdog then checks only the node's heartbeat.
  } finally {
    clearTimeout(timer);
    session?.disconnect();
    allowExit();
  }
}
