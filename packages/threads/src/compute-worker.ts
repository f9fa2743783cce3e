/** What a thread of the compute pool does: loads a task's module, runs the task, and tells its outcome. */

import { setImmediate } from 'node:timers/promises';
import * as util from 'node:util';
import { failedWork, loadFailure, runWork, type WorkBytes, type WorkOrder } from '@troupe/actors';
import { valueInspector } from '@troupe/codec';
import { becomeNodeThread, loadModule } from './node-thread.ts';

becomeNodeThread('compute');
process.setSourceMapsEnabled(true);

const inspector = valueInspector(util);

export default async function work(order: WorkOrder): Promise<WorkBytes> {
  try {
    await loadModule(order.url);
    return await runWork(order, inspector);
  } catch (error) {
    return failedWork(loadFailure(order.url, error), inspector);
  } finally {
    await settle();
  }
}

/** A rejection that nobody awaits ends the thread while its own task is there to fail; what was printed is out before the outcome. */
async function settle(): Promise<void> {
  await setImmediate();
  for (const stream of [process.stdout, process.stderr])
    if (stream.writableLength > 0) await new Promise((resolve) => stream.write('', resolve));
}
