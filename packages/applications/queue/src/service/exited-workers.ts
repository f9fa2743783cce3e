/** Returns the jobs of a killed process to the queues that this process consumes, without waiting for their leases. */

import type { Cluster } from '@troupe/actors';
import { kernelOf } from '@troupe/entity/extension';
import type { Lifetime } from '@troupe/service-kit';
import { NodeConsumers } from '../client/node-consumers.ts';
import type { Named } from '../definition/definitions.ts';

/** The changes of this many milliseconds share one check. A killed owner's shards have moved by then. */
const CHECK_DELAY = 1_000;

/** Checks a queue when it gets its first consumer here, and whenever the processes of the cluster change. */
export function recoverFromExited(lifetime: Lifetime, { detector }: Cluster, queues: readonly Named<unknown>[]): void {
  const { host } = lifetime;
  const kernel = kernelOf(host.owner);
  const consumed = new Set<Named<unknown>>();
  const due = new Set<Named<unknown>>();
  const stop = new AbortController();
  const limits = { signal: stop.signal };

  async function check({ entity, name }: Named<unknown>): Promise<void> {
    const { ask } = entity.refOn(kernel as never, '');
    const recover = async (process: string): Promise<void> => {
      if (!(await detector.hasExited(process))) return;
      while (await ask.recover(process, limits))
        host.log.warn({ queue: name, process }, 'a process has exited with messages, which are delivered again');
    };
    try {
      await Promise.all((await ask.holders(undefined, limits)).map(recover));
    } catch (err) {
      host.log.debug({ queue: name, err }, 'could not check the consumers of a queue, whose leases still apply');
    }
  }

  function checkSoon(some: Iterable<Named<unknown>>): void {
    const isWaiting = due.size > 0;
    for (const queue of some) due.add(queue);
    if (isWaiting || due.size === 0) return;
    const cancel = host.after(CHECK_DELAY, () => {
      forget();
      for (const queue of due) void host.detached(() => check(queue));
      due.clear();
    });
    const forget = lifetime.onClose(cancel);
  }

  const consumers = kernel.use(NodeConsumers);
  consumers.onAdded = (type) => {
    const added = queues.filter((queue) => queue.entity.name === type && !consumed.has(queue));
    for (const queue of added) consumed.add(queue);
    checkSoon(added);
  };
  lifetime.onClose(detector.watch(() => checkSoon(consumed)));
  lifetime.onClose(host.beforeShutdown(async () => stop.abort()));
  lifetime.onClose(() => {
    consumers.onAdded = undefined;
    stop.abort();
  });
}
