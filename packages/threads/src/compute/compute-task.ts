/** Runs in a compute pool thread. Loads a task's module, runs the task and returns the encoded result. */

import { setImmediate } from 'node:timers/promises';
import * as util from 'node:util';
import { failedWork, loadFailure, runWork, type WorkBytes, type WorkOrder } from '@troupe/actors';
import { valueInspector } from '@troupe/codec';
import { becomeNodeThread, loadModule } from '../host/node-thread.ts';

becomeNodeThread('compute');
process.setSourceMapsEnabled(true);

const inspector = valueInspector(util);

export async function work(order: WorkOrder): Promise<WorkBytes> {
  try {
    await loadModule(order.url);
    const result = await runWork(order, inspector);
    return result.moved.length === 0 ? result : await withTransfers(result);
  } catch (error) {
    return failedWork(loadFailure(order.url, error), inspector);
  } finally {
    await settle();
  }
}

/** Makes piscina transfer the moved buffers of a result. It clones any result that it has not marked. */
async function withTransfers(result: WorkBytes): Promise<WorkBytes> {
  const { Piscina } = await import('piscina');
  const marked = {
    ...result,
    [Piscina.transferableSymbol]: result.moved.filter(util.types.isArrayBuffer),
    [Piscina.valueSymbol]: result,
  };
  Piscina.move(marked as never);
  return marked;
}

/**
 * Waits one turn of the event loop, so that an unhandled rejection fails the task that caused it. Then flushes stdout
 * and stderr, so that the task's output appears before its result.
 */
async function settle(): Promise<void> {
  await setImmediate();
  for (const stream of [process.stdout, process.stderr])
    if (stream.writableLength > 0) await new Promise((resolve) => stream.write('', resolve));
}
