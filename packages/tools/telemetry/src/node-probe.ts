/** The main node's view of one instrumented node, across the node's restarts. */

import type { RefOf, System } from '@troupe/actors';
import { isTroupeError } from '@troupe/protocol';
import { Agent } from './agent.ts';
import { type HandlerReport, mergeHandlers, type NodeReport } from './node-report.ts';

type AgentRef = RefOf<typeof Agent>;

/** How many milliseconds a collection waits for a node. A blocked node must not delay the metrics of the others. */
const REPORT_TIMEOUT = 1_000;
/** How many milliseconds a node may take to import the tracing module, or to flush its spans. */
const START_STOP_TIMEOUT = 30_000;

export class NodeProbe {
  readonly #system: System;
  readonly #node: string;
  readonly #tracing: string | undefined;
  #agent: Promise<AgentRef> | undefined = undefined;
  /** The last handler reports of the node's earlier incarnations. */
  #past: readonly HandlerReport[] = [];
  #latest: NodeReport = { handlers: [], mailboxes: [] };

  constructor(system: System, node: string, tracing: string | undefined) {
    this.#system = system;
    this.#node = node;
    this.#tracing = tracing;
  }

  /** The node's latest report. Its handler figures include earlier incarnations, so they never decrease. */
  get report(): NodeReport {
    const { handlers, mailboxes } = this.#latest;
    return { handlers: mergeHandlers([...this.#past, ...handlers]), mailboxes };
  }

  /** Instruments the node, unless that is done or in progress. */
  start(): Promise<AgentRef> {
    if (this.#agent !== undefined) return this.#agent;
    const agent = this.#spawn();
    this.#agent = agent;
    agent.catch(() => this.#forget(agent));
    return agent;
  }

  /** Fetches a new report. If the node does not reply in time, the previous report stays. */
  async refresh(): Promise<void> {
    const { timers } = this.#system.kernel;
    const late = Promise.withResolvers<void>();
    const timer = timers.after(REPORT_TIMEOUT, late.resolve);
    const fetched = this.#ask(async (agent) => {
      const { handlers, mailboxes } = await agent.ask.report(undefined, { timeout: REPORT_TIMEOUT });
      // Keep the series of a definition whose last actor has stopped, so that its gauges return to 0.
      const gone = this.#latest.mailboxes.filter((old) => !mailboxes.some((now) => now.definition === old.definition));
      this.#latest = { handlers, mailboxes: [...mailboxes, ...emptied(gone)] };
    });
    await Promise.race([fetched, late.promise]);
    timers.cancel(timer);
  }

  onNodeDown(): void {
    this.#past = this.report.handlers;
    this.#latest = { handlers: [], mailboxes: emptied(this.#latest.mailboxes) };
    this.#agent = undefined;
  }

  /** Removes the instrumentation and flushes the node's spans. Never rejects. */
  async stop(): Promise<void> {
    await this.#ask(async (agent) => {
      await agent.ask.stop(undefined, { timeout: START_STOP_TIMEOUT });
      await this.#system.stop(agent);
    });
  }

  /** Calls `use` with the agent, and ignores failures such as a timeout or a node that is down. */
  async #ask(use: (agent: AgentRef) => Promise<void>, mayRetry = true): Promise<void> {
    const agent = this.start();
    try {
      await use(await agent);
    } catch (error) {
      // A one-for-all or rest-for-one root supervisor stops the agent when another actor fails.
      if (!isTroupeError(error, 'TROUPE_DEAD_REF')) return;
      this.#forget(agent);
      if (mayRetry) await this.#ask(use, false);
    }
  }

  #forget(agent: Promise<AgentRef>): void {
    if (this.#agent === agent) this.#agent = undefined;
  }

  async #spawn(): Promise<AgentRef> {
    const name = `troupe-telemetry:${this.#node}`;
    // A system that was restored from a snapshot may already have the agent. The agent is temporary, so that a node's
    // crash does not count against the application's restart limit.
    const agent =
      (await this.#system.whereis<AgentRef>(name)) ??
      (await this.#system.spawn(Agent, undefined, { name, node: this.#node, restart: 'temporary' }));
    try {
      await agent.ask.start(this.#tracing, { timeout: START_STOP_TIMEOUT });
    } catch (error) {
      if (isTroupeError(error, 'TROUPE_MODULE_LOAD')) {
        await agent.ask.stop();
        await this.#system.stop(agent);
      }
      throw error;
    }
    return agent;
  }
}

const emptied = (mailboxes: NodeReport['mailboxes']): NodeReport['mailboxes'] =>
  mailboxes.map(({ definition }) => ({ definition, actors: 0, depth: 0, depthMax: 0 }));
