/** What OpenTelemetry's SDK makes of series that end. */
import { AggregationTemporality, MeterProvider, MetricReader } from '@opentelemetry/sdk-metrics';
import { createSystem } from 'troupe';
import * as cache from 'troupe/cache';
import * as raft from 'troupe/raft';
import { instrument } from 'troupe/telemetry';
import { expect, it } from 'vitest';
import { RaftStore } from '../services/fixtures/subjects.ts';
import { until } from '../until.ts';
import { Service } from './fixtures/service.ts';

class OnDemand extends MetricReader {
  protected async onShutdown(): Promise<void> {}
  protected async onForceFlush(): Promise<void> {}

  /** Collects once, and returns the values of each metric. */
  async values(...names: string[]): Promise<unknown[][]> {
    const metrics = (await this.collect()).resourceMetrics.scopeMetrics.flatMap((scope) => scope.metrics);
    return names.map(
      (name) =>
        metrics.find(({ descriptor }) => descriptor.name === `troupe.${name}`)?.dataPoints.map(({ value }) => value) ??
        [],
    );
  }
}

it('the gauges of a closed service report neither a fault nor their last amount', async () => {
  const cumulative = new OnDemand();
  const delta = new OnDemand({ aggregationTemporalitySelector: () => AggregationTemporality.DELTA });
  await using system = await createSystem({ nodes: 'inline', logLevel: 'fatal' });
  await using _ = await instrument(system, { meterProvider: new MeterProvider({ readers: [cumulative, delta] }) });
  const start = () => raft.start(system, { machine: RaftStore, name: 'g', nodes: ['main'], storage: 'memory' });
  const [group, entries] = [await start(), await cache.start(system, { nodes: ['main'] })];
  await entries.set('key', 1);
  await system.stop((await system.whereis('g/main')) as never);
  const names = ['group.has_majority', 'cache.entries'];
  expect(await cumulative.values(...names)).toEqual([[0], [1]]);

  await Promise.all([group.close(), entries.close()]);
  for (let count = 0; count < 2; count++) expect(await cumulative.values(...names)).toEqual([[Number.NaN], [0]]);
  await delta.values();
  expect(await delta.values(...names)).toEqual([[], []]);

  await using _again = await start();
  expect(await cumulative.values(...names)).toEqual([[1], [0]]);
});

it('disposed telemetry ends its gauges, and leaves those of its successor alone', async () => {
  const reader = new OnDemand();
  const meterProvider = new MeterProvider({ readers: [reader] });
  await using system = await createSystem({ nodes: 'inline' });
  let telemetry = await instrument(system, { meterProvider });
  expect(await reader.values('health.ready')).toEqual([[1]]);
  await telemetry[Symbol.asyncDispose]();
  telemetry = await instrument(system, { meterProvider });
  expect(await reader.values('health.ready')).toEqual([[1]]);
  await telemetry[Symbol.asyncDispose]();
  expect(await reader.values('health.ready')).toEqual([[Number.NaN]]);
});

it('a node that does not answer keeps its gauges', async () => {
  const reader = new OnDemand();
  await using system = await createSystem({ nodes: 1, logLevel: 'fatal' });
  await using _ = await instrument(system, { meterProvider: new MeterProvider({ readers: [reader] }) });
  const service = await system.spawn(Service, undefined, { node: 'n1' });
  await reader.values();
  service.tell.block();
  let parts: unknown[] = [];
  await until(async () => (parts = (await reader.values('health.part.ok')).flat()).includes(0), 'the blocked node');
  await system.kill('n1');
  expect(parts).not.toContain(Number.NaN);
});
