/** The readings of an idle machine, for health endpoints, metrics libraries and load shedders. */
import { type Call, override, type StandIns } from './stand-in.ts';

const MEGABYTE = 2 ** 20;
const MEMORY = { rss: 128 * MEGABYTE, heapTotal: 64 * MEGABYTE, heapUsed: 32 * MEGABYTE, external: 0, arrayBuffers: 0 };
const FREE_BYTES = 1_024 * MEGABYTE;
const CPU_CORES = 2;

const cpuUsage = (): object => ({ user: 0, system: 0 });
const utilization = ({ thread }: Call): object => ({ idle: thread.uptime, active: 0, utilization: 0 });

/** Returns a histogram with one delay, that of a punctual timer. */
function monitorDelay({ node }: Call, { resolution = 10 } = {}): object {
  return node.unguarded(() => {
    const histogram = process.getBuiltinModule('node:perf_hooks').createHistogram();
    histogram.record(resolution * 1e6);
    override(histogram, { enable: () => true, disable: () => true, reset() {}, [Symbol.dispose]() {} });
    return histogram;
  });
}

export const MACHINE_METRICS: StandIns = {
  'process.memoryUsage': () => ({ ...MEMORY }),
  'process.memoryUsage.rss': () => MEMORY.rss,
  'process.availableMemory': () => FREE_BYTES,
  'process.cpuUsage': cpuUsage,
  'process.threadCpuUsage': cpuUsage,
  'process.resourceUsage': ({ original }) =>
    Object.fromEntries(Object.keys(original() as object).map((key) => [key, 0])),
  'os.freemem': () => FREE_BYTES,
  'os.loadavg': () => [0, 0, 0],
  'os.uptime': ({ thread }) => thread.host.clock.now() / 1_000,
  'os.cpus': ({ thread }) =>
    Array.from({ length: CPU_CORES }, () => ({
      model: 'simulated',
      speed: 1_000,
      times: { user: 0, nice: 0, sys: 0, idle: thread.host.clock.now(), irq: 0 },
    })),
  'performance.eventLoopUtilization': utilization,
  'perf_hooks.eventLoopUtilization': utilization,
  'perf_hooks.monitorEventLoopDelay': monitorDelay,
};
