/**
 * The registry of one node: its services, its health checks and its metrics. The main node reads the registries of all
 * nodes. Registering sends no message and sets no timer, so monitoring does nothing until a caller asks for a report.
 */

import { plainError } from '../diagnostics/plain-error.ts';
import { actorError } from '../errors.ts';
import type { KernelListener } from '../kernel/extension.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { Channel } from '../nodes/control.ts';
import { flag, listOf, measure, object, record, text } from '../nodes/control-check.ts';
import type { HealthPart, RunningService } from './health-report.ts';
import { type MetricSample, SeriesTable } from './series.ts';
import { stuckActors, stuckFindings } from './stuck-handlers.ts';

/** What a check is asked for. */
export interface CheckQuery {
  /** The time in which the check should finish, in milliseconds. */
  readonly timeout: number;
  /** How long a handler must have been awaiting to count as stuck, in milliseconds. */
  readonly stuckAfter: number;
  /** If false, `samples` are discarded, so a check can skip those that take work. */
  readonly wantsMetrics: boolean;
}

/** The result of a check. */
export interface Findings {
  /** The parts that `system.health` lists. */
  readonly parts?: readonly Omit<HealthPart, 'node'>[];
  /** The current values of metrics. */
  readonly samples?: readonly MetricSample[];
}

/** Inspects something on its own node. It must change nothing. */
export type HealthCheck = (query: CheckQuery) => Findings | Promise<Findings>;

/** A service in the registry, from the beginning of its start. */
export interface ServiceEntry extends Pick<RunningService, 'kind' | 'name'> {
  /** Undefined until the service has started. */
  status: ((options: { readonly timeout: number }) => Promise<unknown>) | undefined;
  /** The handle that `start` returned, for the inspector. */
  handle?: object;
}

/** The findings of all checks of one node. */
export interface NodeFindings {
  /** The parts that `system.health` lists. */
  readonly parts: readonly HealthPart[];
  /** Empty unless the query wants metrics. */
  readonly samples: readonly MetricSample[];
}

type HealthMessage =
  | ({ readonly op: 'health-check' } & CheckQuery)
  | { readonly op: 'health-services' }
  | { readonly op: 'health-status'; readonly kind: string; readonly name: string; readonly timeout: number };

/** The share of a timeout that is passed on to the next step, so that its answer arrives in time. */
export const INNER_SHARE = 0.85;

const NAMED = [
  ['kind', text],
  ['name', text],
] as const;
const PART = record(['type', 'name', 'node', 'state', 'reason'].map((field) => [field, text] as const));
const SAMPLE = record([
  ['metric', text],
  ['labels', object],
]);

/** The services, health checks and metrics of one node. */
export class Monitor implements KernelListener {
  /** The services that were started on this node. */
  readonly services: Set<ServiceEntry> = new Set();
  /** The counters and histograms of this node's services. */
  readonly series: SeriesTable = new SeriesTable();
  /** The other nodes that have been up. One that is missing is being added, or could not be added. */
  readonly started: Set<number> = new Set();
  private readonly kernel: Kernel;
  private readonly channel: Channel<HealthMessage>;
  private readonly checks = new Map<HealthCheck, Pick<HealthPart, 'type' | 'kind' | 'name'>>();
  /** Ends each wait in progress. No timer fires after the node has closed. */
  private readonly waits = new Set<() => void>();
  /** The nodes that have not answered a request that has timed out. They get no other until they do. */
  private readonly overdue = new Set<number>();

  constructor(kernel: Kernel) {
    this.kernel = kernel;
    this.channel = kernel.control.register<HealthMessage>({
      'health-check': {
        fields: [
          ['timeout', measure],
          ['stuckAfter', measure],
          ['wantsMetrics', flag],
        ],
        reply: record([
          ['parts', listOf(PART)],
          ['samples', listOf(SAMPLE)],
        ]),
        handle: (_from, query) => this.check(query),
      },
      'health-services': {
        fields: [],
        reply: listOf(record(NAMED)),
        handle: () => [...this.services].flatMap(({ kind, name, status }) => (status ? [{ kind, name }] : [])),
      },
      'health-status': {
        fields: [...NAMED, ['timeout', measure]],
        handle: (_from, { kind, name, timeout }) => this.statusOf(kind, name, timeout),
      },
    });
  }

  /**
   * Adds a check, and returns the function that removes it.
   *
   * @param part Names the check if it throws or does not finish in time.
   */
  add(part: Pick<HealthPart, 'type' | 'kind' | 'name'>, check: HealthCheck): () => void {
    this.checks.set(check, part);
    return () => void this.checks.delete(check);
  }

  /** Sends a request to a node of this process. Resolves with undefined if the node does not answer in time. */
  async ask<T>(node: number, message: HealthMessage, timeout: number): Promise<{ readonly value: T } | undefined> {
    if (this.overdue.has(node)) return undefined;
    const reply = this.kernel.current.as(undefined, () => this.channel.call(node, message) as Promise<T>);
    const answer = await this.within(timeout, reply);
    if (answer !== undefined || node === this.kernel.index) return answer;
    const forget = (): unknown => this.overdue.delete(node);
    this.overdue.add(node);
    reply.then(forget, forget);
    return undefined;
  }

  onNodeAdded(node: number): void {
    this.started.delete(node);
  }

  onNodeUp(node: number): void {
    if (!this.kernel.nodes.isRemote(node)) this.started.add(node);
  }

  close(): void {
    for (const end of this.waits) end();
  }

  private async check(request: CheckQuery): Promise<NodeFindings> {
    const { name: node } = this.kernel;
    const { stuckAfter, wantsMetrics } = request;
    const query = { timeout: INNER_SHARE * request.timeout, stuckAfter, wantsMetrics };
    const services = [...this.services].map(({ kind, name, status }) => ({ kind, name, hasStarted: !!status }));
    const run = async ([check, part]: [HealthCheck, Pick<HealthPart, 'type' | 'name'>]): Promise<Findings> => {
      let reason = `Its check did not finish within ${Math.round(request.timeout)} ms.`;
      try {
        const result = check(query);
        const answer = result instanceof Promise ? await this.within(request.timeout, result) : { value: result };
        if (answer !== undefined) return answer.value;
      } catch (error) {
        reason = `Its check failed: ${plainError(error).message}`;
      }
      return this.checks.has(check) ? { parts: [{ ...part, state: 'degraded', reason }] } : {};
    };
    const all = [
      stuckFindings('actor', stuckActors(this.kernel, stuckAfter)),
      ...(await Promise.all([...this.checks].map(run))),
    ];
    const parts = all.flatMap((findings) => findings.parts ?? []);
    // A StatefulSet may start those processes only after this one is ready.
    const awaitsPeers = parts.some(({ group }) => group?.isClustered === true && group.hasMajority === false);
    for (const { kind, name, hasStarted } of services) {
      const part = { type: 'service', kind, name } as const;
      if (hasStarted) parts.push({ ...part, state: 'ok', reason: 'It is running.' });
      else if (!awaitsPeers) parts.push({ ...part, state: 'not-ready', reason: 'It is starting.' });
      else parts.push({ ...part, state: 'degraded', reason: 'It is starting, and a group waits for other processes.' });
    }
    return {
      parts: parts.map((part) => ({ ...part, node })),
      samples: wantsMetrics ? [...all.flatMap((findings) => findings.samples ?? []), ...this.series.read()] : [],
    };
  }

  private statusOf(kind: string, name: string, timeout: number): Promise<unknown> {
    for (const entry of this.services)
      if (entry.kind === kind && entry.name === name && entry.status !== undefined) return entry.status({ timeout });
    throw actorError('TROUPE_STOPPED', `The ${kind} service '${name}' has stopped.`, { kind, name });
  }

  private async within<T>(timeout: number, work: Promise<T>): Promise<{ readonly value: T } | undefined> {
    const { timers, host, nodes } = this.kernel;
    const late = Promise.withResolvers<undefined>();
    const end = (): void => late.resolve(undefined);
    // If this thread was blocked, the answer may already be waiting. One more turn lets the node read it.
    const timer = timers.after(timeout, () => host.turns.later(end));
    this.waits.add(end);
    if (nodes.isClosed) end();
    try {
      return await Promise.race([work.then((value) => ({ value })), late.promise]);
    } finally {
      timers.cancel(timer);
      this.waits.delete(end);
    }
  }
}
