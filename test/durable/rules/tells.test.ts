/** A tell from a handler, a job or a step is applied once, or is set aside where an operator sees it. */
import * as fc from 'fast-check';
import { defineEntity } from 'troupe/entity';
import { defineQueue } from 'troupe/queue';
import { beginWorkflow, defineWorkflow } from 'troupe/workflow';
import { describe, expect, it } from 'vitest';
import { repetitions } from '../../repetitions.ts';
import { HOUR, incident, MINUTE, openApplication } from './incidents.fixture.ts';

interface Entry {
  readonly name: string;
  /** Its handler throws until the bug is fixed. */
  readonly hitsBug: boolean;
}

/** The entries that each attempt books. All attempts but the last then fail. */
type Attempts = readonly (readonly Entry[])[];

let isFixed = false;
const Ledger = defineEntity(import.meta, 'Ledger', {
  init: () => ({ names: [] as string[], status: '', notes: 0 }),
  on: {
    book(state, { name, hitsBug }: Entry) {
      if (hitsBug && !isFixed) throw new TypeError('a bug');
      state.names.push(name);
    },
    setStatus: (state, status: string) => void (state.status = status),
    note: (state, _text: string) => void state.notes++,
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
  /** Each failed attempt sends some of the tells, in any order. */
  failures: fc.array(fc.shuffledSubarray([0, 1, 2]), { maxLength: 3 }),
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
      const entries = bugs.map((hitsBug, at) => ({ name: `${index}.${at}`, hitsBug: hitsBug && sender !== 'caller' }));
      const attempts = [...failures.map((some) => some.flatMap((at) => entries[at] ?? [])), entries];
      expected.push(...entries.map(({ name }) => name));
      if (sender === 'caller') {
        // Such a tell survives a clean stop, but no crash.
        for (const entry of entries) ledger.tell.book(entry);
        await kit.suffer('stop');
      } else if (sender === 'job') await kit.app.queues.enqueue(Jobs, attempts);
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

describe.each(['step', 'job'])('the attempts of a %s that call one entity differently', (kind) => {
  /** Each call is a word. `book`, `rebook` and `note` count their calls, and any other word is a status. */
  async function run(script: string) {
    const attempts = script.split(' | ').map((calls) => calls.split(' '));
    const handle = (number: number, tell: () => typeof ledger.tell): void => {
      for (const word of attempts[Math.min(number, attempts.length) - 1] ?? [])
        if (word.endsWith('book')) tell().book({ name: word, hitsBug: false });
        else if (word.startsWith('note')) tell().note(word);
        else tell().setStatus(word);
      if (number < attempts.length) throw new Error('HTTP 503');
    };
    let isRetried = false;
    const Script = defineWorkflow(import.meta, 'Script', (flow) =>
      flow.step('run', ({ ctx, attempt }) => handle(attempt, () => ctx.tell(Ledger, ''))),
    );
    await using kit = await openApplication({ entities: [Ledger], queues: [Jobs], workflows: [Script] }, ({ queues }) =>
      queues.consume(Jobs, (job) => handle(isRetried ? Infinity : job.attempt, () => job.entity(Ledger, '').tell)),
    );
    const ledger = kit.system.entity(Ledger, '');
    await (kind === 'job' ? kit.app.queues.enqueue(Jobs, []) : kit.app.workflows.begin(Script, undefined, { id: 'r' }));
    await kit.system.advance(100);
    await kit.suffer('stop');
    await kit.system.advance(HOUR);
    const { queues, workflows } = kit.app;
    const [letter] = await Array.fromAsync(queues.messages(Jobs, { state: 'dead' }));
    const error = letter?.error ?? (await workflows.get(Script, 'r'))?.error;
    isRetried = true;
    if (error !== undefined) await (letter ? queues.requeue(Jobs, letter.id) : workflows.retry(Script, 'r'));
    await kit.system.advance(HOUR);
    if (kind === 'job') expect(await queues.stats(Jobs)).toMatchObject({ completed: 1 });
    else expect(await workflows.get(Script, 'r')).toMatchObject({ status: 'completed' });
    const { names, status, notes } = await ledger.ask.get();
    return [error?.code, names.length, notes, status];
  }

  const AMBIGUOUS = 'TROUPE_ENTITY_TELL_AMBIGUOUS';
  it.each([
    ['book book | book | book book', [undefined, 2, 0, '']],
    ['book note1 | book note2', [undefined, 1, 2, '']],
    ['note1 book | note2 book', [undefined, 1, 2, '']],
    ['live failed | live failed | live', [undefined, 0, 0, 'live']],
    ['running failed | running book done', [undefined, 1, 0, 'done']],
    ['live failed | live book | live book', [undefined, 1, 0, 'live']],
    ['live failed | live book failed', [AMBIGUOUS, 1, 0, 'live']],
    ['book rebook | book', [AMBIGUOUS, 2, 0, '']],
    ['book rebook | book note', [AMBIGUOUS, 2, 1, '']],
    ['book note | book', [AMBIGUOUS, 1, 1, '']],
    ['book live failed | book live', [AMBIGUOUS, 1, 0, 'failed']],
    ['first done | second done', [AMBIGUOUS, 0, 0, 'second']],
  ])('%s', async (script, outcome) => {
    expect(await run(script)).toEqual(outcome);
  });
});
