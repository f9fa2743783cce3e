/**
 * The OpenTelemetry setup, which every thread imports. It appends spans to the file named by `SPANS_FILE`, one JSON
 * object per line. A production service would use an OTLP exporter instead.
 */
import { appendFileSync } from 'node:fs';
import { context, trace } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import { BatchSpanProcessor, type SpanExporter, TracerProvider } from '@opentelemetry/sdk-trace';

const file = process.env['SPANS_FILE'];

const exporter: SpanExporter = {
  export(spans, done) {
    const lines = spans.map((span) => {
      const { name, attributes, parentSpanContext } = span;
      return `${JSON.stringify({ name, ...span.spanContext(), parentId: parentSpanContext?.spanId, attributes })}\n`;
    });
    if (file !== undefined) appendFileSync(file, lines.join(''));
    done({ code: 0 });
  },
  shutdown: async () => {},
};

const provider = new TracerProvider({ spanProcessors: [new BatchSpanProcessor({ exporter })] });
trace.setGlobalTracerProvider(provider);
context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());

/** Troupe calls this on each thread before the thread stops. */
export const flush = (): Promise<void> => provider.forceFlush();
