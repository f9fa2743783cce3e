/**
 * The child process of one job. It prepares and measures the workload, sends one report and exits, even if the subject
 * left something running. It also exits if its parent does, and on SIGINT or SIGTERM.
 */
import { once } from 'node:events';
import { loadSubject } from '../subjects/registry.ts';
import { findWorkload } from '../workloads/suites.ts';
import type { SuiteName } from '../workloads/workload.ts';
import { type Effort, FULL, measure } from './measure.ts';
import type { Report } from './runner.ts';

const CLOSE_MILLISECONDS = 2_000;
/** The share of a CPU core above which a subject that waits for its turn disturbs the others. */
const WAITING_SHARE_MAX = 0.25;

const [suite, workloadName, subjectName, effortText] = process.argv.slice(2) as [SuiteName, string, string, string];

async function job(): Promise<Report> {
  const subject = await loadSubject(subjectName);
  const prepare = subject.suites[suite]?.[workloadName];
  if (prepare === undefined)
    throw new Error(`Subject ${subjectName} does not implement the workload ${suite}/${workloadName}`);
  const effort = JSON.parse(effortText) as Effort;
  const bench = await prepare({ isQuick: effort.samples < FULL.samples });
  const outcomes = await measure(bench, findWorkload(suite, workloadName), effort, turn);
  await Promise.race([bench.close?.(), new Promise((resolve) => setTimeout(resolve, CLOSE_MILLISECONDS).unref())]);
  return { type: 'outcomes', outcomes };
}

async function turn(isWarming: boolean): Promise<boolean> {
  process.channel?.ref();
  process.send?.({ type: 'waiting', isWarming } satisfies Report);
  const [started, usage] = [performance.now(), process.cpuUsage()];
  const [isAnyWarming] = await once(process, 'message');
  const { user, system } = process.cpuUsage(usage);
  const share = (user + system) / 1_000 / Math.max(1_000, performance.now() - started);
  if (share > WAITING_SHARE_MAX)
    console.error(`used ${Math.round(share * 100)}% of a CPU core while others were measured`);
  process.channel?.unref();
  return isAnyWarming === true;
}

function failed(error: unknown): Report {
  return { type: 'failed', reason: error instanceof Error ? error.message : String(error) };
}

function report(result: Report): void {
  process.send?.(result, () => process.exit(0));
}

/** Exiting also stops external peers such as etcd and Erlang, which would otherwise keep running. */
function exit(): void {
  process.exit(1);
}

process.once('uncaughtException', (error) => report(failed(error)));
if (process.connected) process.once('disconnect', exit);
else exit();
process.on('SIGINT', exit).on('SIGTERM', exit);
process.channel?.unref(); // Listening must not keep a process alive that has nothing left to do.
job().then(report, (error) => report(failed(error)));
