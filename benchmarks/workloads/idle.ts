import { setTimeout as sleep } from 'node:timers/promises';
import type { Bench } from '../harness/outcome.ts';
import { cost, type Workload } from './workload.ts';

export const IDLE_NODES: readonly string[] = ['n1', 'n2', 'n3'];

/** V8 compiles and collects garbage in the background after a start, and services slow down only once they are idle. */
const SETTLING_FACTOR = 6;
const SAMPLE_MILLISECONDS = 2_000;

function workload(name: string, service: string, nodes = 'three'): Workload {
  const about = `The CPU use of a process with ${nodes} worker nodes and ${service}, while no request arrives.`;
  return { name, about, results: [cost(name, '% of a core')], count: 1, fixed: true };
}

/** What a service or a node costs while it does nothing. */
export const IDLE: readonly Workload[] = [
  workload('dht', 'a DHT in memory'),
  workload('lock', 'embedded locks'),
  { ...workload('nodes-32', 'an actor on each', '32'), isSlow: true },
];

/**
 * Measures the CPU time of the whole process while it waits. Each figure is the mean since the process settled, because
 * the median of separate samples would leave out work that a service does a few times per minute.
 *
 * @param countRunning returns how many of the `nodes` still run the subject. It must not wake an idle service.
 */
export function idleBench(
  name: string,
  countRunning: () => Promise<number>,
  close: () => Promise<void>,
  nodes = IDLE_NODES.length,
): Bench {
  let [started, usage] = [performance.now(), process.cpuUsage()];
  return {
    async settle(milliseconds) {
      await sleep(SETTLING_FACTOR * milliseconds);
      [started, usage] = [performance.now(), process.cpuUsage()];
    },
    // With `warm`, the harness forces no garbage collection, whose background work would count in the next sample.
    warm: async () => ({ sent: 1, handled: 1, milliseconds: Infinity }),
    async run() {
      await sleep(SAMPLE_MILLISECONDS);
      const { user, system } = process.cpuUsage(usage);
      const milliseconds = performance.now() - started;
      const figures = { [name]: (user + system) / 10 / milliseconds };
      return { sent: nodes, handled: await countRunning(), milliseconds, figures };
    },
    close,
  };
}
