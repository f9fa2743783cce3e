/** Inspects and disturbs the threads of the running process. The scenario's API reaches only whole processes. */
import type { System } from '@troupe/actors';
import { currentProcess } from '@troupe/actors/host';
import type { MemoryReading } from '@troupe/actors/internal';
import { clientHost } from '@troupe/service-kit';

interface Thread {
  readonly name: string;
  readonly actors: ReadonlySet<unknown>;
  readonly cluster: { pause(thread: Thread, ticks: number): void; handles(actor: object, kind: number): void };
  memory?: (() => MemoryReading) | undefined;
}

const PAUSE_TICKS = 100;

export const threads = (): readonly Thread[] => (currentProcess() as unknown as { nodes: Thread[] }).nodes;

/** Counts what a service must release when it closes. */
export function resourcesOf(system: System): Record<string, number> {
  const { timers, endListeners } = clientHost(system) as unknown as Record<'timers' | 'endListeners', Set<unknown>>;
  const actors = threads().reduce((sum, thread) => sum + thread.actors.size, 0);
  return { actors, timers: timers.size, subscriptions: endListeners.size };
}

/** Keeps the nodes from running until `work` has finished. */
export async function whileHung(system: System, nodes: readonly string[], work: () => Promise<void>): Promise<void> {
  const host = clientHost(system);
  let cancel = (): void => {};
  const pause = (): void => {
    for (const thread of threads()) if (nodes.includes(thread.name)) thread.cluster.pause(thread, 2 * PAUSE_TICKS);
    cancel = host.after(PAUSE_TICKS, pause);
  };
  pause();
  await work().finally(() => cancel());
  await host.sleep(2 * PAUSE_TICKS);
}

/** Counts the messages that the members of each group handle during `work`. */
export async function messagesDuring(work: Promise<unknown>): Promise<Record<string, number>> {
  const { cluster } = threads()[0] as Thread;
  const { handles } = cluster;
  const counts: Record<string, number> = {};
  cluster.handles = (actor, kind) => {
    const [group = ''] = /dht\.\w+/.exec(`${actor}`) ?? [];
    counts[group] = (counts[group] ?? 0) + 1;
    handles.call(cluster, actor, kind);
  };
  await work;
  cluster.handles = handles;
  return counts;
}
