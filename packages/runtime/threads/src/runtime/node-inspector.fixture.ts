/** A program that copies values while V8 undergoes the stress named by its argument, and prints the results. */

import { once } from 'node:events';
import { Session } from 'node:inspector/promises';
import { cachedDataVersionTag } from 'node:v8';
import { runInThisContext } from 'node:vm';
import { isMainThread, parentPort, Worker } from 'node:worker_threads';
import { nodeInspector } from '@troupe/actors/internal';
import { Copier } from '@troupe/codec';

const copier = new Copier({ inspector: nodeInspector() });
const message = (n: number) => ({ n, list: [n] });

function send(): void {
  for (let n = 0; n < 20_000; n++) copier.copy(message(n));
}

function succeeds(act: () => unknown): boolean {
  try {
    act();
    return true;
  } catch {
    return false;
  }
}

function refuses(): boolean {
  return !succeeds(() =>
    copier.copy(Object.defineProperty(message(0), Symbol('added'), { value: 0, enumerable: true })),
  );
}

/** In the first three cases, V8 reparses functions that it has already compiled. */
const ORDEALS: Readonly<Record<string, () => unknown>> = {
  collector() {
    for (let times = 0; times < 3; times++) globalThis.gc?.();
  },
  async tools() {
    const session = new Session();
    session.connect();
    for (const method of ['Debugger.enable', 'Profiler.enable', 'Profiler.start', 'Profiler.startPreciseCoverage'])
      await session.post(method);
    send();
    await session.post('Profiler.takePreciseCoverage');
    await session.post('Profiler.stop');
    session.disconnect();
  },
  overflow() {
    const classes = nodeInspector().hiddenClasses?.();
    const descend = (): number => Number(classes?.areSame([], [])) + descend();
    try {
      descend();
    } catch (error) {
      return (error as Error).stack;
    }
    return undefined;
  },
  async threads() {
    const told = Array.from({ length: 8 }, () => once(new Worker(new URL(import.meta.url)), 'message'));
    if (!(await Promise.all(told)).every(([hasRefused]) => hasRefused))
      throw new Error('A thread took a hidden property.');
  },
};

const tag = cachedDataVersionTag();
send();
if (isMainThread) {
  await ORDEALS[process.argv[2] ?? '']?.();
  send();
  const told = {
    refuses: refuses(),
    compares: nodeInspector().hiddenClasses?.()?.areSame(message(1), message(2)) === true,
    flagIsOn: succeeds(() => runInThisContext('%HasFastProperties({})')),
    cachedCodeIsValid: cachedDataVersionTag() === tag,
  };
  console.log(JSON.stringify(told));
} else parentPort?.postMessage(refuses());
