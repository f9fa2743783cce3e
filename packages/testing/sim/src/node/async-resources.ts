/**
 * Handles each asynchronous resource that Node.js creates for simulated code. A resource that cannot be simulated fails
 * the run. Its callback would come at a real time, so the code that waits for it would seem to hang.
 */
import { AsyncResource } from 'node:async_hooks';
import { simError } from '../errors.ts';
import type { AnyFunction } from '../guards/guards.ts';
import type { SimThread } from './sim-thread.ts';
import { override } from './stand-in.ts';
import { adoptCryptoJob, adoptZlib } from './thread-pool.ts';
import { adoptImmediate, adoptTimeout } from './timers.ts';
import type { VirtualNode } from './virtual-node.ts';

/** Resources that start no work of their own. */
const PASSIVE = new Set(['HTTPINCOMINGMESSAGE', 'HTTPCLIENTREQUEST', 'DNSCHANNEL', 'BLOBREADER', 'FSREQCALLBACK']);
const STACK_FRAMES = 30;

/** Runs inside an async hook, so it must not throw. */
export function adoptResource(node: VirtualNode, thread: SimThread, type: string, resource: object): void {
  if (type === 'TickObject' || type === 'Microtask') catchErrors(thread, resource);
  else if (resource instanceof AsyncResource || PASSIVE.has(type)) return;
  else if (type === 'Timeout') adoptTimeout(node, thread, resource as never);
  else if (type === 'Immediate') adoptImmediate(thread, resource as never);
  else if (type === 'ZLIB') adoptZlib(thread, resource as never);
  else if (type.endsWith('REQUEST') && 'run' in resource) adoptCryptoJob(thread, resource as never);
  else node.environment.loop.fail(realWork(type));
}

/** An error in a deferred callback, such as an unhandled `error` event, ends the simulated thread and not the real one. */
function catchErrors(thread: SimThread, task: { callback?: AnyFunction }): void {
  thread.host.cluster.loop.disturb();
  let { callback } = task;
  const guarded: AnyFunction = (...args) => thread.catching(() => callback?.(...args));
  if (callback !== undefined) task.callback = guarded;
  // A microtask gets its callback after the hook.
  else
    override(task, {
      get callback() {
        return guarded;
      },
      set callback(assigned) {
        callback = assigned;
      },
    });
}

function realWork(type: string): Error {
  const { stackTraceLimit } = Error;
  const trace = { stack: '' };
  Error.stackTraceLimit = STACK_FRAMES;
  Error.captureStackTrace(trace, adoptResource);
  Error.stackTraceLimit = stackTraceLimit;
  // The first two lines are the header and the hook.
  const frames = trace.stack
    .split('\n')
    .slice(2)
    .filter((frame) => !frame.includes('node:internal/async_hooks'))
    .map((frame) => frame.replace(/^ *at /, ''));
  const caller = frames.findIndex((frame) => !/(^|\()(node:|<anonymous>)/.test(frame));
  const call = (caller < 0 ? frames.slice(-1) : frames.slice(Math.max(0, caller - 1), caller + 1)).join(', called by ');
  return simError(
    'TROUPE_SIM_ESCAPE',
    `Cannot simulate the asynchronous work (${type}) of ${call}. Use a synchronous form, or do the work before the run.`,
  );
}
