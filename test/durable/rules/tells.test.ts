/** A tell from a handler, a job or a step is applied once, or is set aside where an operator sees it. */
import * as fc from 'fast-check';
import { defineEntity } from 'troupe/entity';
import { defineQueue } from 'troupe/queue';
import { beginWorkflow, defineWorkflow } from 'troupe/workflow';
import { expect, it } from 'vitest';
import { repetitions } from '../../repetitions.ts';
import { incident, MINUTE, openApplication } from './incidents.fixture.ts';

interface Entry {
  readonly name: string;
  /** Its handler throws until the bug is fixed. */
  readonly hitsBug: boolean;
}

/** The entries that each attempt books. All attempts but the last then fail. */
type Attempts = readonly (readonly Entry[])[];

let isFixed = false;
const Ledger = defineEntity(import.meta, 'Ledger', {
  init: () => ({ names: [] as string[] }),
  on: {
    book(state, { name, hitsBug }: Entry) {
      if (hitsBug && !isFixed) throw new TypeError('a bug');
      state.names.push(name);
    },
    get: (state) => state,
  },
});

async function attempt(attempts: Attempts, number: number, book: (entry: Entry) => unknown): Promise<void> {
  for (const entry of attempts[Math.min(number, attempts.length) - 1] ?? []) await book(entry);
  if (number < attempts.length) throw new Error('HTTP 503');
}

const Jobs = defineQueue<Attempts>(import.meta, 'Jobs');
const Booking = defineWorkflow(import.meta, 'Booking', (flow, [attempts, usesRef]: [Attempts, boolean]) =>
  flow.step('book', ({ ctx, attempt: number }) =>
    attempt(attempts, number, (entry) => {
      (usesRef ? ctx.entity(Ledger, '').tell : ctx.tell(Ledger, '')).book(entry);
      return ctx.sleep(300);
    }),
  ),
);
const Desk = defineEntity(import.meta, 'Desk', {
  init: () => ({}),
  on: {
    book(_state, entries: readonly Entry[], ctx) {
      for (const entry of entries) ctx.tell(Ledger, '').book(entry);
    },
    begin: (_state, attempts: Attempts, ctx) => beginWorkflow(ctx, Booking, [attempts, false], { id: 'reused' }),
  },
});

const work = fc.record({
  sender: fc.constantFrom('step', "step's ref", 'job', 'handler', 'begin', 'caller'),
  bugs: fc.array(fc.constantFrom(false, false, false, true), { minLength: 1, maxLength: 3 }),
  /** Each failed attempt sends the first few tells. */
  failures: fc.array(fc.nat(3), { maxLength: 3 }),
  pause: fc.constantFrom(0, 100, 700, 2_000, 20_000),
  incident,
});

it('books every entry once, whatever happens', async () => {
  const property = fc.property(fc.array(work, { minLength: 1, maxLength: 5 }), async (works) => {
    isFixed = false;
    const definitions = { entities: [Ledger, Desk], queues: [Jobs], workflows: [Booking] };
    await using kit = await openApplication(definitions, ({ queues }) =>
      queues.consume(Jobs, (job) =>
        attempt(job.payload, job.attempt, (entry) => job.entity(Ledger, '').tell.book(entry)),
      ),
    );
    const [{ system }, expected] = [kit, [] as string[]];
    const [ledger, desk] = [system.entity(Ledger, ''), system.entity(Desk, '')];
    for (const [index, { sender, bugs, failures, pause, incident }] of works.entries()) {
      const entries = bugs.map((hitsBug, at) => ({ name: `${index}.${at}`, hitsBug: hitsBug }));
      const attempts = [...failures.map((count) => entries.slice(0, count)), entries];
      expected.push(...entries.map(({ name }) => name));
      if (sender === 'caller') for (const entry of entries) await ledger.send.book(entry);
      else if (sender === 'job') await kit.app.queues.enqueue(Jobs, attempts);
      else if (sender === 'handler') await desk.ask.book(entries);
      else if (sender === 'begin') await desk.ask.begin(attempts);
      else await kit.app.workflows.begin(Booking, [attempts, sender !== 'step']);
      await system.advance(pause);
      await kit.suffer(incident);
    }
    await system.advance(10 * MINUTE);
    isFixed = true;
    const { entities, workflows } = kit.app;
    for (const { id } of await Array.fromAsync(entities.setAside(Desk))) {
      await workflows.delete(Booking, 'reused');
      await entities.retry(Desk, '', id);
      await system.advance(10 * MINUTE);
    }
    for await (const { id } of entities.setAside(Ledger)) await entities.retry(Ledger, '', id);
    expect((await ledger.ask.get()).names.toSorted()).toEqual(expected);
  });
  await fc.assert(property, { numRuns: repetitions(100) });
});
