/** Every attempt of a step or a job makes the same calls to an entity, in the same order. */
import * as fc from 'fast-check';
import { defineEntity } from 'troupe/entity';
import { defineQueue } from 'troupe/queue';
import { defineWorkflow } from 'troupe/workflow';
import { describe, expect, it } from 'vitest';
import { repetitions } from '../../repetitions.ts';
import { HOUR, type Incident, MINUTE, openApplication } from './incidents.fixture.ts';

const AMBIGUOUS = 'TROUPE_ENTITY_TELL_AMBIGUOUS';
type Payload = string | number | boolean | object;
/** `undo` is called with an ask, and the others with a tell. */
type Call = readonly [kind: 'add' | 'set' | 'undo', payload: Payload];

const Journal = defineEntity(import.meta, 'Journal', {
  init: () => [] as Call[],
  on: {
    add: (calls, payload: Payload) => void calls.push(['add', payload]),
    set: (calls, payload: Payload) => void calls.push(['set', payload]),
    undo: (calls, payload: Payload) => void calls.push(['undo', payload]),
    calls: (calls) => calls,
  },
});
const Jobs = defineQueue<null>(import.meta, 'Jobs', { timeout: 10 * MINUTE });

describe.each(['step', 'job'])('a %s', (kind) => {
  /** Runs work whose attempts send these tells. All but the last throw, or wait for an incident. */
  async function run(attempts: readonly (readonly Call[])[], end: 'throw' | Incident) {
    let started = 0;
    async function attempt(ref: typeof journal, tell = (own: typeof ref) => own.tell): Promise<void> {
      for (const [handler, payload] of attempts[started++] ?? attempts.at(-1) ?? [])
        if (handler === 'undo') await ref.ask.undo(payload);
        else tell(ref)[handler](payload);
      if (started >= attempts.length) return;
      await (end === 'throw' ? Promise.reject(new Error('HTTP 503')) : new Promise(() => {}));
    }
    const Work = defineWorkflow(import.meta, 'Work', (flow) =>
      flow.step('work', ({ ctx }) => attempt(ctx.entity(Journal, ''), (ref) => ctx.tell(ref)), {
        timeout: 10 * MINUTE,
      }),
    );
    await using kit = await openApplication({ entities: [Journal], queues: [Jobs], workflows: [Work] }, ({ queues }) =>
      queues.consume(Jobs, (job) => attempt(job.entity(Journal, ''))),
    );
    const journal = kit.system.entity(Journal, '');
    await (kind === 'job' ? kit.app.queues.enqueue(Jobs, null) : kit.app.workflows.begin(Work, undefined, { id: 'r' }));
    await kit.system.advance(100);
    await kit.suffer(end === 'throw' ? 'stop' : end);
    await kit.system.advance(HOUR);
    const { queues, workflows } = kit.app;
    const [letter] = await Array.fromAsync(queues.messages(Jobs, { state: 'dead' }));
    const code = (letter?.error ?? (await workflows.get(Work, 'r'))?.error)?.code;
    const applied = await journal.ask.calls();
    started = attempts.length;
    if (code !== undefined) await (letter ? queues.requeue(Jobs, letter.id) : workflows.retry(Work, 'r'));
    await kit.system.advance(HOUR);
    if (kind === 'job') expect(await queues.stats(Jobs)).toMatchObject({ completed: 1 });
    else expect(await workflows.get(Work, 'r')).toMatchObject({ status: 'completed' });
    return { code, applied, afterRetry: await journal.ask.calls() };
  }

  const calls = fc.array(
    fc.tuple(fc.constantFrom('add', 'add', 'set'), fc.constantFrom<Payload>('on', 'on', 'off', true, 5, { at: 1 })),
    { maxLength: 3 },
  );
  const startsWith = (all: readonly Call[], first: readonly Call[]): boolean =>
    JSON.stringify(all.slice(0, first.length)) === JSON.stringify(first);

  it('applies the tells of its last attempt once, or is rejected at the first that differs', async () => {
    const property = fc.property(calls, fc.array(calls, { minLength: 2, maxLength: 3 }), async (shared, rests) => {
      const attempts = rests.map((rest, index) => [...shared, ...rest.slice(index % 2)]);
      let [applied, code]: [Call[], string?] = [[]];
      for (const attempt of attempts)
        if (code === undefined && startsWith(attempt, applied)) applied = attempt;
        else if (attempt === attempts.at(-1) || !startsWith(applied, attempt)) code = AMBIGUOUS;
      expect(await run(attempts, 'throw')).toMatchObject({ code, applied });
    });
    await fc.assert(property, { numRuns: repetitions(30) });
  });

  it.each(['throw', 'stop', 'crash', 'downtime'] as const)('does not debit twice with a timestamp: %s', async (end) => {
    const [note, last]: [Call, Call] = [
      ['set', 'paying'],
      ['set', 'paid'],
    ];
    const debit = (at: number): Call => ['add', { cents: -100, at }];
    expect(
      await run(
        [
          [note, debit(1)],
          [note, debit(2), last],
        ],
        end,
      ),
    ).toEqual({ code: AMBIGUOUS, applied: [note, debit(1)], afterRetry: [note, debit(1), debit(2), last] });
  });

  describe.each(['stop', 'crash', 'downtime'] as const)('that a %s has interrupted', (end) => {
    const [debit, credit, undo]: [Call, Call, Call] = [
      ['add', -5],
      ['add', 5],
      ['undo', 5],
    ];

    it.each<[string, Call[], Call[]]>([
      ['leaves out a tell', [debit, credit], [debit]],
      ['leaves out an ask after a tell', [debit, undo], [debit]],
      ['leaves out an ask between two tells', [debit, undo, credit], [debit, credit]],
      ['swaps two tells', [debit, credit], [credit, debit]],
    ])('is rejected if it %s', async (_what, first, second) => {
      expect(await run([first, second], end)).toEqual({ code: AMBIGUOUS, applied: first, afterRetry: first });
    });

    it('is rejected if it leaves out all tells to an entity', async () => {
      expect(await run([[debit], []], end)).toEqual({ code: AMBIGUOUS, applied: [debit], afterRetry: [debit] });
    });

    it('repeats its asks and applies its tells once', async () => {
      const result = await run(
        [
          [debit, undo],
          [debit, undo, credit],
        ],
        end,
      );
      expect(result).toMatchObject({ code: undefined, applied: [debit, undo, undo, credit] });
    });
  });

  it('is rejected for a tell that differs after hundreds of equal ones', async () => {
    const many = Array.from({ length: 300 }, (_, index): Call => ['add', index]);
    const attempts = [1, 2].map((at): Call[] => [...many, ['add', { at }]]);
    expect(await run(attempts, 'throw')).toMatchObject({ code: AMBIGUOUS, applied: attempts[0] });
  });

  it('is rejected if it succeeds without the tell of a failed attempt', async () => {
    const failed: Call[] = [['set', 'failed']];
    expect(await run([failed, []], 'throw')).toEqual({ code: AMBIGUOUS, applied: failed, afterRetry: failed });
  });
});
