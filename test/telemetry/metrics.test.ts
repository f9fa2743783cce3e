import { MeterProvider, MetricReader } from '@opentelemetry/sdk-metrics';
import { createSystem, defineActor } from 'troupe';
import { instrument } from 'troupe/telemetry';
import { describe, expect, it } from 'vitest';
import { until } from '../until.ts';
import { scrape } from './fixtures/scrape.ts';
import { Service } from './fixtures/service.ts';

const handler = (node: string, name: string): string => `node="${node}",definition="Service",handler="${name}"`;

const Odd = defineActor(import.meta, 'a"b\\c\nd', {
  init: () => ({}),
  on: {
    fail() {
      throw new Error('failed');
    },
  },
});

describe('the Prometheus text', () => {
  it('has the counters, mailbox depths and handler times of every node', async () => {
    await using system = await createSystem({ nodes: 1, logLevel: 'fatal' });
    await using telemetry = await instrument(system);
    const spawn = () => system.spawn(Service, undefined, { node: 'n1', shutdown: 100 });
    const [quick, busy, busier] = [await spawn(), await spawn(), await spawn()];
    await quick.ask.nap(30);
    await quick.ask.id();
    await quick.ask.id();
    await quick.ask.refuse().catch(() => {});
    for (const service of [busy, busier]) void service.ask.nap(60_000, { timeout: 120_000 }).catch(() => {});
    for (const service of [busy, busy, busier, busier, busier]) service.tell.note('queued');
    await quick.ask.id();
    await system.stop(quick);

    const series = await scrape(telemetry);
    expect(series).toMatchObject({
      'troupe_node_up{node="main"}': 1,
      'troupe_actors_stopped_total{node="n1"}': 1,
      'troupe_actors_running{node="n1",definition="Service"}': 2,
      'troupe_mailbox_depth{node="n1",definition="Service"}': 5,
      'troupe_mailbox_depth_max{node="n1",definition="Service"}': 3,
      [`troupe_handler_duration_seconds_count{${handler('n1', 'id')}}`]: 3,
      [`troupe_handler_duration_seconds_bucket{${handler('n1', 'nap')},le="0.005"}`]: 0,
      [`troupe_handler_duration_seconds_bucket{${handler('n1', 'nap')},le="+Inf"}`]: 1,
      [`troupe_handler_errors_total{${handler('n1', 'id')}}`]: 0,
      [`troupe_handler_errors_total{${handler('n1', 'refuse')}}`]: 1,
    });
    expect(series[`troupe_handler_duration_seconds_sum{${handler('n1', 'nap')}}`]).toBeGreaterThan(0.005);
    expect(await telemetry.prometheus()).toContain('# TYPE troupe_handler_duration_seconds histogram\n');

    await Promise.allSettled([system.stop(busy), system.stop(busier)]);
    expect(await scrape(telemetry)).toMatchObject({
      'troupe_mailbox_depth{node="n1",definition="Service"}': 0,
      'troupe_dead_letters_total{node="n1",reason="stopped"}': 5,
    });
  });

  it('is available while a node is blocked, and its totals survive the restart of the node', async () => {
    await using system = await createSystem({
      nodes: [{ name: 'n1', hangTimeout: false }],
      logLevel: 'fatal',
    });
    await using telemetry = await instrument(system);
    const service = await system.spawn(Service, undefined, { node: 'n1' });
    const calls = async () =>
      (await scrape(telemetry))[`troupe_handler_duration_seconds_count{${handler('n1', 'id')}}`];
    await service.ask.id();
    await until(async () => (await calls()) === 1, 'the first report');
    service.tell.block();
    expect(await calls()).toBe(1);
    await system.kill('n1');
    await system.whenUp('n1');
    await until(
      async () => (await scrape(telemetry))['troupe_actors_running{node="n1",definition="Service"}'] === 1,
      'the restart',
    );
    await service.ask.id();
    await until(async () => (await calls()) === 2, 'the report of the new thread');
  });

  it('escapes label values, and continues after a one-for-all restart', async () => {
    await using system = await createSystem({
      supervision: { strategy: 'one-for-all' },
      logLevel: 'fatal',
    });
    await using telemetry = await instrument(system);
    const odd = await system.spawn(Odd);
    await odd.ask.fail().catch(() => {});
    await odd.ask.fail().catch(() => {});
    const line = 'troupe_handler_errors_total{node="main",definition="a\\"b\\\\c\\nd",handler="fail"} 2\n';
    await until(async () => (await telemetry.prometheus()).includes(line), 'the report');
  });

  it('has the final counters after the system has stopped', async () => {
    const system = await createSystem({ nodes: 1 });
    await using telemetry = await instrument(system);
    await system.spawn(Service, undefined, { node: 'n1' });
    await system.drain();
    // The other actor is the telemetry agent.
    expect(await scrape(telemetry)).toMatchObject({ 'troupe_actors_spawned_total{node="n1"}': 2 });
  });
});

class OnDemand extends MetricReader {
  protected async onShutdown(): Promise<void> {}
  protected async onForceFlush(): Promise<void> {}
}

it('OpenTelemetry metrics have the same figures', async () => {
  const reader = new OnDemand();
  await using system = await createSystem();
  await using _telemetry = await instrument(system, { meterProvider: new MeterProvider({ readers: [reader] }) });
  const service = await system.spawn(Service);
  await service.ask.id();
  await service.ask.id();
  const { resourceMetrics, errors } = await reader.collect();
  expect(errors).toEqual([]);
  const points = (name: string) =>
    resourceMetrics.scopeMetrics[0]?.metrics.find(({ descriptor }) => descriptor.name === name)?.dataPoints;
  const attributes = { node: 'main', definition: 'Service' };
  expect(points('troupe.handler.duration.count')).toMatchObject([{ value: 2, attributes: { handler: 'id' } }]);
  expect(points('troupe.handler.duration.bucket')?.at(-1)).toMatchObject({ value: 2, attributes: { le: '+Inf' } });
  expect(points('troupe.actors.running')).toMatchObject([{ value: 1, attributes }]);
  expect(points('troupe.mailbox.depth')).toMatchObject([{ value: 0, attributes }]);
});

it('OpenTelemetry gets every series of a metric that exceeds its default cardinality limit', async () => {
  const names = Array.from({ length: 300 }, (_, index) => `h${index}`);
  const on = Object.fromEntries(names.map((name) => [name, () => 0]));
  const Many = defineActor(import.meta, 'Many', { init: () => ({}), on });
  const reader = new OnDemand();
  await using system = await createSystem();
  await using _telemetry = await instrument(system, { meterProvider: new MeterProvider({ readers: [reader] }) });
  const { ask } = (await system.spawn(Many)) as unknown as { ask: Record<string, () => Promise<number>> };
  for (const value of [1, 2]) {
    for (const name of names) await ask[name]?.();
    const buckets = (await reader.collect()).resourceMetrics.scopeMetrics
      .flatMap(({ metrics }) =>
        metrics.filter(({ descriptor }) => descriptor.name === 'troupe.handler.duration.bucket'),
      )
      .flatMap(({ dataPoints }) => [...dataPoints]);
    expect(buckets).toHaveLength(300 * 16);
    expect(buckets.filter(({ attributes }) => attributes['le'] === '+Inf')).toMatchObject(
      names.map((handler) => ({ value, attributes: { handler } })),
    );
  }
});

it('instrument rejects invalid arguments and a second call', async () => {
  await using system = await createSystem();
  const rejection = (call: Promise<unknown>, text: string) =>
    expect(call).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID', message: expect.stringContaining(text) });
  await rejection(instrument({} as never), 'a system from createSystem');
  await rejection(instrument(system, { tracing: './tracing.ts' }), 'import.meta.url');
  await rejection(instrument(system, { traces: true } as never), 'traces');
  await rejection(instrument(system, { meterProvider: {} as never }), 'MeterProvider');
  await using _telemetry = await instrument(system);
  await rejection(instrument(system), 'not instrumented yet');
});
