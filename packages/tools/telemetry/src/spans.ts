/**
 * OpenTelemetry spans for handlers. The active span and the baggage of the sender travel in the message's context. The
 * span is encoded as in W3C Trace Context, so propagation does not depend on the application's propagator.
 */

import type { Context, Span, Tracer } from '@opentelemetry/api';
import { type InterceptedMessage, type MessageContext, plainError } from '@troupe/actors';
import { type OpenTelemetry, SCOPE } from './open-telemetry.ts';
import { RESERVED_PREFIX } from './request-context.ts';

const PARENT = `${RESERVED_PREFIX}traceparent`;
const STATE = `${RESERVED_PREFIX}tracestate`;
/** The cluster process that started the span. It is empty if the span came from outside Troupe's processes. */
const PROCESS = `${RESERVED_PREFIX}process`;
/** The prefix of each baggage entry's key. */
const BAGGAGE = `${RESERVED_PREFIX}baggage:`;
const TRACEPARENT = /^00-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})$/i;

export class Spans {
  readonly api: OpenTelemetry;
  readonly #tracer: Tracer;
  readonly #process: string | undefined;

  /** @param process the name of this process in its cluster */
  constructor(api: OpenTelemetry, process: string | undefined) {
    this.api = api;
    this.#process = process;
    this.#tracer = api.trace.getTracer(SCOPE);
  }

  /** Returns `values` with the active span and baggage added. Returns `values` itself if there are none. */
  inject(values: MessageContext | undefined): MessageContext | undefined {
    const { context, trace, propagation } = this.api;
    const active = context.active();
    const span = trace.getSpanContext(active);
    const baggage = propagation.getBaggage(active);
    if (span === undefined && baggage === undefined) return values;
    const carrier: Record<string, string> = { ...values };
    if (span !== undefined) {
      carrier[PARENT] = `00-${span.traceId}-${span.spanId}-${span.traceFlags.toString(16).padStart(2, '0')}`;
      if (span.traceState !== undefined) carrier[STATE] = span.traceState.serialize();
      const origin = span.isRemote === true ? '' : this.#process;
      if (origin !== undefined) carrier[PROCESS] = origin;
    }
    for (const [key, { value }] of baggage?.getAllEntries() ?? []) carrier[BAGGAGE + key] = String(value);
    return carrier;
  }

  /** Returns the OpenTelemetry context that `inject` encoded, or undefined if the message has none. */
  extract(carrier: MessageContext): Context | undefined {
    const { api } = this;
    let context: Context | undefined;
    const [, traceId = '', spanId = '', flags = ''] = TRACEPARENT.exec(carrier[PARENT] ?? '') ?? [];
    if (api.isValidTraceId(traceId) && api.isValidSpanId(spanId)) {
      const state = carrier[STATE];
      context = api.trace.setSpanContext(api.ROOT_CONTEXT, {
        traceId,
        spanId,
        traceFlags: Number.parseInt(flags, 16),
        // Samplers treat a span from another thread of this process as a local parent.
        isRemote: carrier[PROCESS] !== this.#process,
        ...(state !== undefined && { traceState: api.createTraceState(state) }),
      });
    }
    const keys = Object.keys(carrier).filter((key) => key.startsWith(BAGGAGE));
    if (keys.length === 0) return context;
    const entries = keys.map((key) => [key.slice(BAGGAGE.length), { value: carrier[key] }]);
    const baggage = api.propagation.createBaggage(Object.fromEntries(entries));
    return api.propagation.setBaggage(context ?? api.ROOT_CONTEXT, baggage);
  }

  /** Starts the span of a handler. Returns undefined if the sender had no active span. */
  start({ cell, kind, isAsk }: InterceptedMessage, parent: Context): Span | undefined {
    const { trace, SpanKind, diag } = this.api;
    if (trace.getSpanContext(parent) === undefined) return undefined;
    const definition = cell.type.name;
    const handler = cell.type.handlerName(kind);
    const attributes = {
      'troupe.actor': cell.toString(),
      'troupe.definition': definition,
      'troupe.handler': handler,
      'troupe.node': cell.kernel.name,
    };
    try {
      const options = { kind: isAsk ? SpanKind.SERVER : SpanKind.CONSUMER, attributes };
      return this.#tracer.startSpan(`${definition}.${handler}`, options, parent);
    } catch (error) {
      // A faulty sampler or span processor must not fail the actor.
      diag.error('Troupe could not start a span', error);
      return undefined;
    }
  }

  end(span: Span, hasFailed: boolean, error: unknown): void {
    try {
      if (hasFailed) {
        const plain = plainError(error);
        span.recordException(plain);
        span.setAttribute('error.type', plain.name);
        span.setStatus({ code: this.api.SpanStatusCode.ERROR, message: plain.message });
      }
      span.end();
    } catch (thrown) {
      this.api.diag.error('Troupe could not end a span', thrown);
    }
  }
}
