import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { context, propagation, ROOT_CONTEXT, SpanKind, SpanStatusCode, trace } from '@opentelemetry/api';
import { createSystem, defineActor, type RefOf } from 'troupe';
import { hasNatsServer } from 'troupe/nats/testing';
import { instrument, withRequestContext } from 'troupe/telemetry';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { first, newCluster, sharedBroker } from '../cluster/fixtures/systems.ts';
import { suiteDirectory } from '../directories.ts';
import { Service } from './fixtures/service.ts';
import type { ExportedSpan } from './fixtures/tracing.ts';

const tracing = new URL('./fixtures/tracing.ts', import.meta.url);
const directory = suiteDirectory();
const file = join(directory, 'spans.jsonl');
beforeEach(() => {
  vi.stubEnv('SPANS_FILE', file);
  writeFileSync(file, '');
});

const exported = (): ExportedSpan[] =>
  readFileSync(file, 'utf8')
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line));

/** Returns each span's path of names from the root of its trace, sorted. */
function paths(spans: readonly ExportedSpan[]): string[] {
  const path = (span: ExportedSpan): string => {
    const parent = spans.find(({ spanId, traceId }) => spanId === span.parentId && traceId === span.traceId);
    return parent === undefined ? span.name : `${path(parent)} > ${span.name}`;
  };
  return spans.map(path).sort();
}

const inSpan = <R>(name: string, body: () => Promise<R>): Promise<R> =>
  trace.getTracer('test').startActiveSpan(name, (span) => body().finally(() => span.end()));

describe.each([
  { nodes: 'inline' as const, here: 'main', there: 'main' },
  { nodes: 2, here: 'n1', there: 'n2' },
])('spans with nodes: $nodes', ({ nodes, here, there }) => {
  it('form one trace for each request, and are flushed when the system drains', async () => {
    await using system = await createSystem({ nodes });
    await instrument(system, { tracing });
    const first = await system.spawn(Service, undefined, { node: here, name: 'first' });
    const second = await system.spawn(Service, undefined, { node: there });
    const baggage = propagation.setBaggage(context.active(), propagation.createBaggage({ tenant: { value: 'acme' } }));
    const replies = await Promise.all([
      inSpan('a', () => first.ask.relay(second)),
      context.with(baggage, () => inSpan('b', () => first.ask.query())),
      inSpan('c', () => first.ask.refuse()).catch((error) => error.message),
      inSpan('d', () => withRequestContext({ id: 'ann' }, () => first.ask.all())),
      inSpan('e', () => first.ask.unstartable()),
      // No span is active, so this handler gets none.
      first.ask.id(),
    ]);
    expect(replies).toEqual([undefined, 'acme', 'not today', { id: 'ann' }, 'handled', undefined]);
    await system.drain();

    const spans = exported();
    expect(paths(spans)).toEqual([
      'a',
      'a > Service.relay',
      'a > Service.relay > Service.id',
      'a > Service.relay > Service.note',
      'b',
      'b > Service.query',
      'b > Service.query > query',
      'c',
      'c > Service.refuse',
      'd',
      'd > Service.all',
      'e',
    ]);
    const named = (name: string) => spans.find((span) => span.name === name);
    expect(named('Service.relay')).toMatchObject({
      kind: SpanKind.SERVER,
      status: { code: SpanStatusCode.UNSET },
      attributes: { 'troupe.actor': `${here}/first`, 'troupe.node': here, 'troupe.handler': 'relay' },
    });
    expect(named('Service.note')).toMatchObject({ kind: SpanKind.CONSUMER, attributes: { 'troupe.node': there } });
    expect(named('Service.refuse')?.status).toEqual({ code: SpanStatusCode.ERROR, message: 'not today' });
  });
});

it('spans are flushed when the telemetry is disposed', async () => {
  await using system = await createSystem();
  const telemetry = await instrument(system, { tracing });
  const service = await system.spawn(Service);
  await inSpan('a', () => service.ask.id());
  await telemetry[Symbol.asyncDispose]();
  expect(paths(exported())).toEqual(['a', 'a > Service.id']);
});

it('a tracing module that fails to load rejects instrument and leaves the system uninstrumented', async () => {
  await using system = await createSystem({ nodes: 1 });
  await expect(instrument(system, { tracing: new URL('./missing.ts', import.meta.url) })).rejects.toMatchObject({
    code: 'TROUPE_MODULE_LOAD',
    message: expect.stringContaining('missing.ts'),
  });
  const service = await system.spawn(Service, undefined, { node: 'n1' });
  expect(await withRequestContext({ id: 'ann' }, () => service.ask.id())).toBeUndefined();
  expect(await system.whereis('troupe-telemetry:n1')).toBeUndefined();
});

const Parent = defineActor(import.meta, 'Parent', {
  init: (_?: undefined) => ({}),
  hooks: { started: (_state, ctx) => ctx.offer('parent') },
  on: {
    isRemote: () => {
      const span = trace.getActiveSpan() as unknown as { parentSpanContext: { isRemote: boolean } };
      return span.parentSpanContext.isRemote;
    },
  },
});

describe.skipIf(!hasNatsServer())('a parent span (needs nats-server)', () => {
  const servers = sharedBroker();

  it('is remote only if another process started it', async () => {
    const join = newCluster(servers);
    const options = { nodes: 'inline', definitions: [Parent] } as const;
    const [a, b] = [await join('a', options), await join('b', options)];
    for (const system of [a, b]) await instrument(system, { tracing });
    const near = await a.spawn(Parent);
    const far = await first<RefOf<typeof Parent>>(b, 'parent');
    const span = { traceId: 'a'.repeat(32), spanId: 'b'.repeat(16), traceFlags: 1 };
    const under = (isRemote: boolean, ref: typeof far) =>
      context.with(trace.setSpanContext(ROOT_CONTEXT, { ...span, isRemote }), () => ref.ask.isRemote());
    expect([await under(false, near), await under(false, far), await under(true, near)]).toEqual([false, true, true]);
  });
});
