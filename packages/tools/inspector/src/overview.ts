/** Reads the health and the counters of a process. Between requests it only notes failures, and polls nothing. */

import { randomBytes } from 'node:crypto';
import { plainError, type System, type SystemEvent } from '@troupe/actors';
import type { Incident, NodeSample, ProcessOverview } from './answers.ts';
import { NodeLink } from './node/node-link.ts';
import type { AccessOptions } from './options.ts';

/** How long to wait for a node, in milliseconds. A blocked node must not stop the charts of the others. */
const TIMEOUT = 1_000;
const LIMITS = { incidents: 30, health: 100, servicesOfKind: 100 } as const;

export class OverviewReader implements Disposable {
  readonly run: string = randomBytes(4).toString('hex');
  readonly #system: System;
  readonly #access: ProcessOverview['access'];
  readonly #unsubscribe: () => void;
  readonly #incidents: Incident[] = [];
  /** For each node that has exited: how often, and how many queued messages its counters will never see handled. */
  readonly #exits = new Map<string, { readonly crashes: number; readonly lost: number }>();
  #lastHealth: Awaited<ReturnType<System['health']>> | undefined;

  constructor(system: System, { state = false, actions = false }: AccessOptions) {
    this.#system = system;
    this.#access = { state, actions, trace: hasTrace(system) };
    this.#unsubscribe = system.onEvent((event) => this.#note(event));
  }

  /** @param isQuiet Repeats the last health report, because a new one would send messages to services. */
  async read(isQuiet: boolean): Promise<ProcessOverview> {
    const system = this.#system;
    const at = system.kernel.host.clock.now();
    const counters = [...system.counters()];
    const sample = async ([name, counts]: (typeof counters)[number]): Promise<NodeSample> => {
      const { crashes = 0, lost = 0 } = this.#exits.get(name) ?? {};
      // The counters are in shared memory, so they also describe a node that cannot answer.
      const depth = Math.max(0, counts.enqueued - counts.begun - lost);
      const known = { name, isUp: system.nodes.includes(name), messages: counts.ended, depth, crashes };
      const asking = system.kernel.use(NodeLink).ask<Partial<NodeSample>>(system, name, 'usage', {}, TIMEOUT);
      const usage = await asking.catch(() => undefined);
      // The node's depth includes the health checks below. The shared one includes what earlier crashes have lost.
      return { ...known, restarts: counts.restarted, ...usage, depth: Math.min(depth, usage?.depth ?? depth) };
    };
    const [nodes, health, services] = await Promise.all([
      Promise.all(counters.map(sample)),
      (isQuiet && this.#lastHealth) || system.health({ timeout: TIMEOUT }),
      system.services({ timeout: TIMEOUT }),
    ]);
    const { parts } = (this.#lastHealth = health);
    const isListed = ({ name }: NodeSample): boolean =>
      parts.some((part) => part.type === 'node' && part.name === name);
    return {
      run: this.run,
      at,
      access: this.#access,
      // The health report leaves out the nodes that were removed.
      nodes: nodes.filter((node) => node.isUp || isListed(node)),
      health: parts.slice(0, LIMITS.health).map(({ group: _group, ...part }) => part),
      services: [...Map.groupBy(services, ({ kind }) => kind).values()].flatMap((list) =>
        list.slice(0, LIMITS.servicesOfKind).map(({ kind, name, node }) => ({ kind, name, node })),
      ),
      incidents: this.#incidents.toReversed(),
      deadLetters: counters.reduce((sum, [, { deadLetters }]) => sum + deadLetters, 0),
    };
  }

  [Symbol.dispose](): void {
    this.#unsubscribe();
  }

  #note(event: SystemEvent): void {
    const { type, node } = event;
    if (type === 'node-down') {
      const { enqueued = 0, begun = 0 } = this.#system.counters().get(node) ?? {};
      this.#exits.set(node, { crashes: (this.#exits.get(node)?.crashes ?? 0) + 1, lost: enqueued - begun });
    }
    const text = describe(event);
    if (text === undefined) return;
    const subject = 'actor' in event ? String(event.actor) : node;
    const incident = { at: this.#system.kernel.host.clock.wall(), type, subject, text };
    if (this.#incidents.push(incident) > LIMITS.incidents) this.#incidents.shift();
  }
}

function describe(event: SystemEvent): string | undefined {
  switch (event.type) {
    case 'failed':
      return `Failed in ${event.in}: ${plainError(event.error).message}`;
    case 'deadlock':
      return `Deadlock: ${event.path.join(' → ')}`;
    case 'node-down':
      return `Exited: ${event.reason}`;
    case 'node-up':
      return 'Started';
    default:
      return undefined;
  }
}

const hasTrace = ({ kernel }: System): boolean => kernel.causality?.recorder !== undefined;
