/** Generated functions read generated events through races and wrappers, with restarts in between. */
import * as fc from 'fast-check';
import type { Flow } from 'troupe/workflow';
import { expect, it } from 'vitest';
import { define, setUpUnder } from './fixtures/kit.ts';

const TICK = 1_000;
const NAMES = ['a', 'b'];
type Take = (value: unknown) => number;

/** A member of a race either passes its event on, or takes it and yields something else. */
const FORMS = {
  bare: (wait) => wait,
  converts: (wait) => wait.then(String),
  catches: (wait) => wait.catch(String).finally(() => {}),
  returnsValue: (wait, take) => wait.then(take),
  returnsNothing: (wait, take) => wait.then((value) => void take(value)),
  returnsPromise: (wait, take) => wait.then(async (value) => take(value)),
  asyncFunction: async (wait, take) => take(await wait),
} satisfies Record<string, (wait: Promise<unknown>, take: Take) => Promise<unknown>>;

const RACES = {
  flow: (flow, members) => flow.race(members),
  race: (_flow, members) => Promise.race(members),
  any: (_flow, members) => Promise.any(members),
} satisfies Record<string, (flow: Flow, members: Promise<unknown>[]) => Promise<unknown>>;

interface Round {
  readonly race: keyof typeof RACES;
  readonly form: keyof typeof FORMS;
  /** The ticks between the calls of `waitFor` and the race, and after the race. */
  readonly before: number;
  readonly after: number;
  readonly continues: boolean;
}

const Reader = define(async (flow, { rounds, seen }: { rounds: Round[]; seen: unknown[] }) => {
  const take: Take = (value) => seen.push(value);
  for (const [at, { race, form, before, after, continues }] of rounds.entries()) {
    const members = NAMES.map((name) => FORMS[form](flow.waitFor(name), take));
    if (before > 0) await flow.sleep(before * TICK);
    const winner = await RACES[race](flow, [...members, flow.sleep(TICK)]);
    if (typeof winner === 'string') take(winner);
    if (after > 0) await flow.sleep(after * TICK);
    if (continues) return flow.continueAsNew({ rounds: rounds.slice(at + 1), seen });
  }
  for (;;) {
    const value = await flow.race([...NAMES, 'end'].map((name) => flow.waitFor(name)));
    if (value === undefined) return seen;
    take(value);
  }
});

const ticks = fc.constantFrom(0, 0, 1, 3);
const anyRound = fc.record<Round>({
  race: fc.constantFrom('flow', 'race', 'any'),
  form: fc.constantFrom('bare', ...(Object.keys(FORMS) as Round['form'][])),
  before: ticks,
  after: ticks,
  continues: fc.constantFrom(false, false, true),
});
const isClear = ({ race, form, before }: Round): boolean =>
  race === 'flow' ? form === 'bare' || (form !== 'asyncFunction' && before === 0) : form === 'bare' && before === 0;
const sends = fc.array(
  fc.record({ name: fc.constantFrom(...NAMES), gap: ticks, restarts: fc.constantFrom(false, false, true) }),
);

it.each([
  ['reads every event once and in order, if its losers are withdrawn', anyRound.filter(isClear)],
  ['reads every event once or is parked, whatever its races and wrappers are', anyRound],
])('a run %s', { timeout: 120_000 }, async (_what, round) => {
  const kit = await setUpUnder('0.4', Reader);
  const property = fc.property(fc.array(round, { minLength: 1, maxLength: 4 }), sends, async (rounds, events) => {
    await kit.begin({ rounds, seen: [] });
    for (const [at, { name, gap, restarts }] of events.entries()) {
      await kit.system.advance(gap * TICK);
      expect(await kit.settle(kit.workflows.send('W', 'r', name, `event ${at}`))).toBeUndefined();
      if (restarts) await kit.restart();
    }
    await kit.workflows.send('W', 'r', 'end');
    await kit.system.advance(30 * TICK);
    const { status, output, error } = (await kit.get()) ?? {};
    if (status !== 'completed') await kit.workflows.terminate('W', 'r');
    await kit.workflows.delete('W', 'r');

    const sent = events.map((_, at) => `event ${at}`);
    if (rounds.every(isClear)) expect(output).toEqual(sent);
    else if (status === 'parked') expect(error?.code).toMatch(/WAIT_DUPLICATE|OPTION_INVALID/);
    else expect((output as string[]).toSorted()).toEqual(sent.toSorted());
  });
  await fc.assert(property, { numRuns: 100 });
});
