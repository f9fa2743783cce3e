/** Instruments all nodes of a system, and collects their metrics on the main node. */

import { mustHaveOnly, optionInvalid, System } from '@troupe/actors';
import { isTroupeError } from '@troupe/protocol';
import { collect } from './collection.ts';
import { observeMetrics } from './meter.ts';
import type { NodeReading } from './metric.ts';
import { NodeProbe } from './node-probe.ts';
import { loadOpenTelemetry } from './open-telemetry.ts';
import { prometheusText } from './prometheus.ts';

/** Options of `instrument`. */
export interface TelemetryOptions {
  /**
   * The URL of a module that every node imports, including the main node. It registers the thread's OpenTelemetry
   * tracer provider and context manager. If it exports a `flush` function, each node calls and awaits that function
   * before it stops.
   */
  readonly tracing?: URL | string;
  /**
   * The OpenTelemetry meter provider that receives the metrics of all nodes.
   *
   * @default the global meter provider at the time of the call
   */
  readonly meterProvider?: { getMeter(name: string): object };
}

/** The instrumentation of a system. Disposing it flushes spans and removes the instrumentation from all nodes. */
export interface Telemetry extends AsyncDisposable {
  /**
   * Collects the metrics of all nodes, and resolves with them in the Prometheus text format. A node that does not reply
   * within a second contributes its current counters, its previous mailbox and handler figures, and no metrics of
   * services. A collection visits every actor to read the mailbox depths. Totals continue across a node's restarts, except
   * for the handler calls since the last collection.
   */
  prometheus(): Promise<string>;
}

const instrumented = new WeakSet<System>();

/**
 * Enables request contexts, OpenTelemetry spans and metrics on all nodes of a system. Nodes that restart or are added
 * later are instrumented shortly after they are up. Request contexts and Prometheus output work without
 * `@opentelemetry/api`.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID if an option is invalid or the system is already instrumented.
 * @throws (rejects) TROUPE_MODULE_LOAD if a node cannot import the `tracing` module.
 * @throws (rejects) TROUPE_STOPPED if the system has stopped.
 * @example
 * ```ts
 * import { createSystem } from 'troupe';
 * import { instrument } from 'troupe/telemetry';
 *
 * await using system = await createSystem({ nodes: 2 });
 * await using telemetry = await instrument(system);
 * console.log(await telemetry.prometheus());
 * ```
 */
export async function instrument(system: System, options: TelemetryOptions = {}): Promise<Telemetry> {
  checkArguments(system, options);
  const telemetry = new SystemTelemetry(system, options.tracing?.toString());
  try {
    await telemetry.start(options.meterProvider);
  } catch (error) {
    await telemetry[Symbol.asyncDispose]();
    throw error;
  }
  return telemetry;
}

function checkArguments(system: System, options: TelemetryOptions): void {
  const what = 'the first argument of instrument';
  if (!(system instanceof System)) throw optionInvalid(what, 'a system from createSystem', system);
  if (instrumented.has(system)) throw optionInvalid(what, 'a system that is not instrumented yet', 'one that is');
  mustHaveOnly('instrument', options, ['tracing', 'meterProvider']);
  const { tracing, meterProvider } = options;
  if (tracing !== undefined && !(tracing instanceof URL) && !(typeof tracing === 'string' && URL.canParse(tracing)))
    throw optionInvalid('tracing', "a module URL, such as new URL('./tracing.ts', import.meta.url)", tracing);
  if (meterProvider !== undefined && typeof meterProvider?.getMeter !== 'function')
    throw optionInvalid('meterProvider', 'an OpenTelemetry MeterProvider', meterProvider);
}

class SystemTelemetry implements Telemetry {
  readonly #system: System;
  readonly #tracing: string | undefined;
  readonly #probes = new Map<string, NodeProbe>();
  readonly #subscriptions: (() => void)[] = [];
  #disposal: Promise<void> | undefined = undefined;

  constructor(system: System, tracing: string | undefined) {
    this.#system = system;
    this.#tracing = tracing;
    instrumented.add(system);
  }

  async start(meterProvider: TelemetryOptions['meterProvider']): Promise<void> {
    const system = this.#system;
    this.#subscriptions.push(
      system.onEvent(({ type, node }) => {
        if (type === 'node-down') this.#probes.get(node)?.onNodeDown();
        else if (type === 'node-up' && this.#nodesUp().includes(node)) void this.#startLater(node);
      }),
    );
    const results = await Promise.allSettled(this.#nodesUp().map((node) => this.#probe(node).start()));
    // A node that is down now is instrumented when it restarts.
    for (const result of results)
      if (result.status === 'rejected' && !isTroupeError(result.reason, 'TROUPE_NODE_DOWN')) throw result.reason;
    const provider = meterProvider ?? (await loadOpenTelemetry())?.metrics;
    if (provider !== undefined)
      this.#subscriptions.push(observeMetrics(provider, () => this.#readNodes(), system.kernel.host.log));
  }

  async prometheus(): Promise<string> {
    return prometheusText(collect(await this.#readNodes()));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return (this.#disposal ??= this.#dispose());
  }

  async #dispose(): Promise<void> {
    for (const unsubscribe of this.#subscriptions) unsubscribe();
    await Promise.all(this.#nodesUp().map((node) => this.#probes.get(node)?.stop()));
    instrumented.delete(this.#system);
  }

  async #readNodes(): Promise<NodeReading[]> {
    const system = this.#system;
    const probed = this.#disposal === undefined ? this.#nodesUp() : [];
    const [{ health, samples }] = await Promise.all([
      system.readHealth({}, true),
      ...probed.map((node) => this.#probe(node).refresh()),
    ]);
    const up = this.#nodesUp();
    return [...system.counters()].map(([node, counters]) => ({
      node,
      isUp: up.includes(node),
      counters,
      ...this.#probe(node).report,
      health: node === system.kernel.name ? health : undefined,
      parts: health.parts.filter((part) => part.node === node),
      services: samples.get(node) ?? [],
    }));
  }

  async #startLater(node: string): Promise<void> {
    try {
      await this.#probe(node).start();
    } catch (err) {
      if (isTroupeError(err, 'TROUPE_NODE_DOWN') || isTroupeError(err, 'TROUPE_STOPPED')) return;
      this.#system.kernel.host.log.error({ node, err }, 'a node could not be instrumented');
    }
  }

  /** The nodes of this process that are up. Only those have counters. */
  #nodesUp(): string[] {
    const local = this.#system.counters();
    return this.#system.nodes.filter((node) => local.has(node));
  }

  #probe(node: string): NodeProbe {
    const probe = this.#probes.getOrInsertComputed(node, () => new NodeProbe(this.#system, node, this.#tracing));
    return probe;
  }
}
