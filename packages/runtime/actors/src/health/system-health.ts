/** Combines the registries of all nodes of a process, on the main node. */

import { mustBeTimeout, mustHaveOnly, optionInvalid } from '../diagnostics/option.ts';
import { clause, plainError } from '../diagnostics/plain-error.ts';
import { actorError } from '../errors.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { REMOVED } from '../nodes/nodes.ts';
import type { Health, HealthOptions, HealthPart, HealthState, RunningService } from './health-report.ts';
import { INNER_SHARE, Monitor, type NodeFindings } from './monitor.ts';
import type { MetricSample } from './series.ts';

/** How far a system is from running normally. */
export type SystemPhase = 'running' | 'draining' | 'stopping' | 'failed' | 'stopped';

/** The health of a process, and the metrics of its services by node. */
export interface Inspection {
  /** The result of `system.health`. */
  readonly health: Health;
  /** The samples of each node that has answered. */
  readonly samples: ReadonlyMap<string, readonly MetricSample[]>;
}

const TIMEOUT_DEFAULT = 1_000;
const STUCK_AFTER_DEFAULT = 10_000;
const WORST_FIRST: readonly HealthState[] = ['failed', 'not-ready', 'degraded', 'ok'];
const PHASES: Readonly<Record<SystemPhase, readonly [HealthState, string]>> = {
  running: ['ok', 'The system is running.'],
  draining: ['not-ready', 'The system is draining.'],
  stopping: ['not-ready', 'The system is stopping.'],
  failed: ['failed', 'The system has failed, because its top-level actors exceeded the restart limit.'],
  stopped: ['failed', 'The system has stopped.'],
};

/**
 * Checks every node. A system that is shutting down is not ready whatever its nodes report, so they are not asked.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID
 */
export async function inspectSystem(
  kernel: Kernel,
  phase: () => SystemPhase,
  options: HealthOptions,
  wantsMetrics: boolean,
): Promise<Inspection> {
  const timeout = timeoutOf('system.health', options, ['stuckAfter']);
  const { stuckAfter = Math.max(STUCK_AFTER_DEFAULT, kernel.options.slowHandler) } = options;
  mustBeTimeout('stuckAfter', stuckAfter);
  const nodes = phase() === 'running' ? await inspectNodes(kernel, timeout, stuckAfter, wantsMetrics) : new Map();
  const [state, reason] = PHASES[phase()];
  const parts: HealthPart[] = [{ type: 'system', name: 'system', node: kernel.name, state, reason }];
  if (state === 'ok') for (const findings of nodes.values()) for (const part of findings.parts) parts.push(part);
  parts.sort((a, b) => WORST_FIRST.indexOf(a.state) - WORST_FIRST.indexOf(b.state));
  const worst = (parts[0] as HealthPart).state;
  return {
    health: {
      isLive: worst !== 'failed',
      isReady: worst === 'ok' || worst === 'degraded',
      isHealthy: worst === 'ok',
      parts,
    },
    samples: new Map([...nodes].map(([node, { samples }]) => [node, samples])),
  };
}

/** Resolves within `timeout` milliseconds with the findings of each node that has not been removed. Never rejects. */
export async function inspectNodes(
  kernel: Kernel,
  timeout: number,
  stuckAfter: number,
  wantsMetrics: boolean,
): Promise<Map<string, NodeFindings>> {
  const { nodes } = kernel;
  const monitor = kernel.use(Monitor);
  const message = { op: 'health-check', timeout: INNER_SHARE * timeout, stuckAfter, wantsMetrics } as const;
  const inspect = async (name: string, index: number): Promise<[string, NodeFindings][]> => {
    const as = (state: HealthState, reason: string, findings?: NodeFindings): [string, NodeFindings][] => {
      const parts = [{ type: 'node', name, node: name, state, reason } as const, ...(findings?.parts ?? [])];
      return [[name, { parts, samples: findings?.samples ?? [] }]];
    };
    try {
      const answer = await monitor.ask<NodeFindings>(index, message, timeout);
      if (answer !== undefined) return as('ok', 'It is up.', answer.value);
      return as('not-ready', `It did not answer within ${timeout} ms. A handler may be blocking its thread.`);
    } catch (error) {
      const exit = nodes.reason(index);
      if (nodes.isUp(index)) return as('not-ready', `Its check failed: ${plainError(error).message}`);
      if (exit === REMOVED || exit === undefined || !monitor.started.has(index)) return [];
      if (nodes.isGone(index)) return as('failed', `It is down permanently: ${clause(exit)}.`);
      return as('not-ready', `It is restarting: ${clause(exit)}.`);
    }
  };
  return new Map((await Promise.all(nodes.all.map(inspect))).flat());
}

/** Lists the services of the nodes that answer in time. @throws (rejects) TROUPE_OPTION_INVALID */
export async function listServices(kernel: Kernel, options: Pick<HealthOptions, 'timeout'>): Promise<RunningService[]> {
  const timeout = timeoutOf('system.services', options);
  const lists = kernel.nodes.all.map(async (_name, index) => {
    const asking = kernel.use(Monitor).ask<RunningService[]>(index, { op: 'health-services' }, timeout);
    const answer = await asking.catch(() => undefined);
    return (answer?.value ?? []).map(({ kind, name }) => serviceOn(kernel, index, kind, name));
  });
  return (await Promise.all(lists)).flat();
}

function serviceOn(kernel: Kernel, index: number, kind: string, name: string): RunningService {
  const node = kernel.nodeName(index);
  const status = async (options = {}): Promise<unknown> => {
    const timeout = timeoutOf('service.status', options);
    const message = { op: 'health-status', kind, name, timeout: INNER_SHARE * timeout } as const;
    const answer = await kernel.use(Monitor).ask(index, message, timeout);
    if (answer !== undefined) return answer.value;
    const text = `Node ${node} did not report the status of the ${kind} service '${name}' within ${timeout} ms.`;
    throw actorError('TROUPE_ASK_TIMEOUT', text, { node, timeout });
  };
  return { kind, name, node, status };
}

function timeoutOf(caller: string, options: HealthOptions, others: readonly string[] = []): number {
  mustHaveOnly(caller, options, ['timeout', ...others]);
  const { timeout = TIMEOUT_DEFAULT } = options;
  if (typeof timeout === 'number' && timeout >= 10 && timeout <= 60_000) return timeout;
  throw optionInvalid('timeout', '10 to 60000 ms', timeout);
}
