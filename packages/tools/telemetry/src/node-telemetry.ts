/** The kernel extension that instruments one node: it propagates contexts, starts spans and times handlers. */

import {
  actorError,
  clause,
  type Handling,
  type InterceptedMessage,
  type Interceptor,
  type MessageContext,
  plainError,
} from '@troupe/actors';
import type { BareKernel, Cell } from '@troupe/actors/host';
import {
  emptyHandlerReport,
  type HandlerReport,
  mergeHandlers,
  type NodeReport,
  readMailboxes,
  recordCall,
} from './node-report.ts';
import { loadOpenTelemetry } from './open-telemetry.ts';
import { inRequestOf, requestValues } from './request-context.ts';
import { Spans } from './spans.ts';

/** The definition name of the actor that controls this extension. The metrics leave it out. */
export const AGENT = 'TroupeTelemetry';

export class NodeTelemetry implements Interceptor {
  readonly #kernel: BareKernel;
  /** By definition and message kind. */
  readonly #handlers = new Map<Cell['type'], HandlerReport[]>();
  #spans: Spans | undefined = undefined;
  #tracing: { readonly flush?: unknown } | undefined = undefined;

  constructor(kernel: BareKernel) {
    this.#kernel = kernel;
  }

  /** Instruments the node. Calling it again is harmless. @throws (rejects) TROUPE_MODULE_LOAD */
  async start(tracing: string | undefined): Promise<void> {
    const { current, host, name, nodes } = this.#kernel;
    // Install the interceptor first, so that request contexts propagate while the modules load.
    current.interceptor = this;
    const api = await loadOpenTelemetry();
    if (api !== undefined) this.#spans ??= new Spans(api, nodes.remote?.process);
    if (tracing === undefined) return;
    try {
      this.#tracing = (await host.load(tracing)) as object;
    } catch (error) {
      throw actorError(
        'TROUPE_MODULE_LOAD',
        `Node ${name} failed to import the tracing module ${tracing}: ${clause(plainError(error).message)}. Fix the module so that it loads on every thread.`,
        { url: tracing, node: name },
        error,
      );
    }
  }

  async stop(): Promise<void> {
    this.#kernel.current.interceptor = undefined;
    await this.flush();
    this.#tracing = undefined;
  }

  /** Calls the `flush` export of the tracing module. A failure is logged. */
  async flush(): Promise<void> {
    const flush = this.#tracing?.flush;
    const { host, name } = this.#kernel;
    try {
      if (typeof flush === 'function') await flush();
    } catch (err) {
      host.log.warn({ node: name, err }, 'the tracing module failed to flush its spans');
    }
  }

  report(): NodeReport {
    return {
      handlers: mergeHandlers([...this.#handlers.values()].flat()),
      mailboxes: readMailboxes(this.#kernel, (cell) => cell.type.name !== AGENT),
    };
  }

  capture(): MessageContext | undefined {
    const values = requestValues();
    return this.#spans === undefined ? values : this.#spans.inject(values);
  }

  begin(message: InterceptedMessage): Handling | undefined {
    const { type } = message.cell;
    if (type.name === AGENT) return undefined;
    // A protocol core, such as a Raft member, works for many requests in one step. It must not run in the context of
    // the request that happened to trigger the step.
    const context = type.core === undefined ? message.context : undefined;
    const spans = this.#spans;
    const parent = context === undefined ? undefined : spans?.extract(context);
    const span = parent === undefined ? undefined : spans?.start(message, parent);
    const active = parent === undefined || span === undefined ? parent : spans?.api.trace.setSpan(parent, span);
    const report = this.#reportOf(type, message.kind);
    const { clock } = this.#kernel.host;
    const startedAt = clock.now();
    return {
      run: (handler) => (context === undefined ? handler() : this.#enter(context, active, handler)),
      end: (hasFailed, error) => {
        recordCall(report, (clock.now() - startedAt) / 1_000, hasFailed);
        if (span !== undefined) spans?.end(span, hasFailed, error);
      },
    };
  }

  resume<R>(context: MessageContext, step: () => R): R {
    return this.#enter(context, this.#spans?.extract(context), step);
  }

  #enter<R>(context: MessageContext, active: ReturnType<Spans['extract']>, body: () => R): R {
    const api = this.#spans?.api;
    return inRequestOf(
      context,
      api === undefined || active === undefined ? body : () => api.context.with(active, body),
    );
  }

  #reportOf(type: Cell['type'], kind: number): HandlerReport {
    let reports = this.#handlers.get(type);
    if (reports === undefined) this.#handlers.set(type, (reports = []));
    return (reports[kind] ??= emptyHandlerReport(type.name, type.handlerName(kind)));
  }
}
