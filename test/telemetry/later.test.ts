/** What telemetry sees of a handler that answers later. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { SpanStatusCode, trace } from '@opentelemetry/api';
import { createSystem, defineActor } from 'troupe';
import { instrument } from 'troupe/telemetry';
import { testSystem } from 'troupe/testkit';
import { expect, it, vi } from 'vitest';
import { Deferrer, type Load } from '../actors/fixtures/deferrer.ts';
import { testDirectory } from '../directories.ts';
import { scrape } from './fixtures/scrape.ts';
import type { ExportedSpan } from './fixtures/tracing.ts';

const LOAD: Load = { id: 1, key: undefined, takes: 2_000, fails: false, hasDone: true, onFailure: 'none' };

it.each([
  { name: 'its done', load: {}, seconds: 2, errors: 0 },
  { name: 'its work', load: { hasDone: false }, seconds: 2, errors: 0 },
  { name: 'an error of its work', load: { fails: true }, seconds: 2, errors: 1 },
  { name: 'a recovery', load: { fails: true, onFailure: 'recover' }, seconds: 2, errors: 0 },
  { name: 'a rethrown error', load: { fails: true, onFailure: 'rethrow' }, seconds: 2, errors: 1 },
  { name: "its caller's timeout", load: { takes: 9_000, onFailure: 'rethrow' }, seconds: 5, errors: 1 },
  { name: 'a failure of the actor', load: {}, crashes: true, seconds: 1, errors: 1 },
] as const)('a handler is measured once, until $name', async ({ load, seconds, errors, ...row }) => {
  await using system = testSystem();
  await using telemetry = await instrument(system);
  const actor = await system.spawn(Deferrer);
  actor.ask.load({ ...LOAD, ...load }).catch(() => {});
  await system.advance(1_000);
  expect(await scrape(telemetry)).toMatchObject({ 'troupe_replies_pending{node="main"}': 1 });
  if ('crashes' in row) actor.tell.crash();
  await system.advance(10_000);
  const labels = '{node="main",definition="Deferrer",handler="load"}';
  expect(await scrape(telemetry)).toMatchObject({
    'troupe_replies_pending{node="main"}': 0,
    [`troupe_handler_duration_seconds_count${labels}`]: 1,
    [`troupe_handler_duration_seconds_sum${labels}`]: seconds,
    [`troupe_handler_errors_total${labels}`]: errors,
  });
});

it('a handler whose done answers later again is measured once', async () => {
  await using system = testSystem();
  await using telemetry = await instrument(system);
  await (await system.spawn(Deferrer)).ask.twice();
  expect(await scrape(telemetry)).toMatchObject({
    'troupe_handler_duration_seconds_count{node="main",definition="Deferrer",handler="twice"}': 1,
  });
});

const Traced = defineActor(import.meta, 'Traced', {
  init: () => ({}),
  on: {
    load: (_state, _none: undefined, ctx) =>
      ctx.later(async () => {
        await ctx.sleep(1);
        trace.getTracer('test').startSpan('query').end();
        throw new Error('No such row.');
      }),
    wake: (_state, _none: undefined, ctx) => ctx.unstashAll(),
    async *follow(_state, _none: undefined, ctx) {
      yield* ctx.later(async function* () {
        await ctx.sleep(1);
        yield trace.getTracer('test').startSpan('read').end();
      });
      ctx.self.tell.wake();
      yield* ctx.stash();
      trace.getTracer('test').startSpan('step').end();
    },
  },
});

it("a handler's span encloses its work and has its error, and a stream keeps its reader's span while it waits", async () => {
  const file = join(testDirectory(), 'spans.jsonl');
  vi.stubEnv('SPANS_FILE', file);
  await using system = await createSystem({ nodes: 'inline' });
  await instrument(system, { tracing: new URL('./fixtures/tracing.ts', import.meta.url) });
  const actor = await system.spawn(Traced);
  await expect(trace.getTracer('test').startActiveSpan('request', () => actor.ask.load())).rejects.toThrow('row');
  await trace.getTracer('test').startActiveSpan('request', () => Array.fromAsync(actor.stream.follow()));
  await system.drain();
  const spans: ExportedSpan[] = readFileSync(file, 'utf8')
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  const stream = spans.find(({ name }) => name === 'Traced.follow') as ExportedSpan;
  expect(stream.parentId).toBeDefined();
  const ofStream = spans.filter(({ parentId }) => parentId === stream.parentId).map(({ name }) => name);
  expect(ofStream.sort()).toEqual(['Traced.follow', 'Traced.wake', 'read', 'step']);
  expect(spans.slice(0, 2)).toMatchObject([
    { name: 'query', parentId: spans[1]?.spanId },
    { name: 'Traced.load', status: { code: SpanStatusCode.ERROR } },
  ]);
});
