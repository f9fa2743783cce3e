/** Outside a durable handler, a step or a job, a durable entity takes `send` or `ask`. */
import * as fc from 'fast-check';
import { defineActor } from 'troupe';
import { defineEntity } from 'troupe/entity';
import { defineQueue } from 'troupe/queue';
import { expect, it } from 'vitest';
import { repetitions } from '../../repetitions.ts';
import { incident, MINUTE, openApplication } from './incidents.fixture.ts';

const INVALID = 'TROUPE_ENTITY_TELL_INVALID';
type Call = readonly [verb: 'tell' | 'send' | 'ask', value: number];
type Verb = { add(value: number): unknown };

const Meter = defineEntity(import.meta, 'Meter', {
  init: () => [] as number[],
  on: {
    add: (values, value: number) => void values.push(value),
    keep: (_values, _anything: object) => {},
    values: (values) => values,
  },
});

let outcome: Promise<unknown>;
function call(verbOf: () => Verb, value: number): Promise<unknown> {
  const codeOf = ({ code, message }: { code: string; message: string }) => /ref\.send.*ref\.ask/.test(message) && code;
  return (outcome = Promise.try(() => verbOf().add(value)).catch(codeOf));
}

const Clerk = defineActor(import.meta, 'Clerk', {
  init: () => ({}),
  on: { call: (_state, [verb, value]: Call, ctx) => call(() => ctx.entity(Meter, '')[verb], value) },
});
const Front = defineEntity(import.meta, 'Front', {
  init: () => ({}),
  durable: false,
  on: {
    call: (_state, [verb, value]: Call, ctx) =>
      call(() => (verb === 'tell' ? ctx.tell(Meter, '') : ctx.entity(Meter, '')[verb]), value),
  },
});
const Desk = defineEntity(import.meta, 'Desk', {
  init: () => ({}),
  on: {
    work: (_state, [verb, value]: Call, ctx) =>
      ctx.background('work', (task) => call(() => task.entity(Meter, '')[verb], value)),
    async *stream(_state, [verb, value]: Call, ctx) {
      yield await call(() => ctx.entity(Meter, '')[verb], value);
    },
  },
});

const action = fc.record({
  sender: fc.constantFrom('program', 'actor', 'transient entity', 'background work', 'stream'),
  verb: fc.constantFrom('tell', 'tell', 'send', 'ask'),
  incident,
});

it('applies every message that it has accepted, whatever happens', async () => {
  const property = fc.property(fc.array(action, { minLength: 1, maxLength: 5 }), async (actions) => {
    await using kit = await openApplication({ entities: [Meter, Front, Desk] });
    const [{ system }, accepted] = [kit, [] as number[]];
    const [meter, desk, clerk] = [system.entity(Meter, ''), system.entity(Desk, ''), await system.spawn(Clerk)];
    for (const [value, { sender, verb, incident }] of actions.entries()) {
      if (sender === 'program') await call(() => meter[verb], value);
      else if (sender === 'actor') await clerk.ask.call([verb, value]);
      else if (sender === 'transient entity') await system.entity(Front, '').ask.call([verb, value]);
      else if (sender === 'stream') await Array.fromAsync(desk.stream.stream([verb, value]));
      else await kit.settle(desk.ask.work([verb, value]));
      expect(await outcome).toBe(verb === 'tell' ? INVALID : undefined);
      if (verb !== 'tell') accepted.push(value);
      await kit.suffer(incident);
    }
    await system.advance(MINUTE);
    expect(await meter.ask.values()).toEqual(accepted);
  });
  await fc.assert(property, { numRuns: repetitions(40) });
});

it('rejects the tell of a job whose payload cannot be stored', async () => {
  const Jobs = defineQueue<null>(import.meta, 'Jobs', { retry: { attempts: 1 } });
  await using kit = await openApplication({ entities: [Meter], queues: [Jobs] });
  const [{ queues }, clerk] = [kit.app, await kit.system.spawn(Clerk)];
  queues.consume(Jobs, (job) => job.entity(Meter, '').tell.keep(clerk));
  await kit.settle(queues.enqueue(Jobs, null));
  const letters = await Array.fromAsync(queues.messages(Jobs, { state: 'dead' }));
  expect(letters).toMatchObject([{ error: { code: 'TROUPE_VALUE_REFUSED' } }]);
});
