/** An event is consumed only by a wait whose result the workflow uses, and the loser of `flow.race` begins nothing more. */
import { CURRENT_RULES, WorkflowNode } from '@troupe/workflow/internal';
import * as fc from 'fast-check';
import { defineWorkflow, type Flow } from 'troupe/workflow';
import { expect, it } from 'vitest';
import { repetitions } from '../../repetitions.ts';
import { briefIncident, HOUR, MINUTE, openApplication } from './incidents.fixture.ts';

const DUPLICATE = 'TROUPE_WORKFLOW_WAIT_DUPLICATE';
const RULES_OF_0_8 = { ...CURRENT_RULES, racesNoWaits: false, awaitsSteps: false };
type Form = (flow: Flow, ship: (event: unknown) => Promise<unknown>) => Promise<unknown>;
const wait = async (flow: Flow): Promise<unknown> => await flow.waitFor('e');
const nap = async (flow: Flow): Promise<void> => await flow.sleep(HOUR);

/** Each waits for an event for an hour. Those that call `ship` do so only if they get the event. */
const FORMS = {
  timeout: (flow) => flow.waitFor('e', { timeout: HOUR }).catch(() => {}),
  'flow.race': (flow) => flow.race([flow.waitFor('e'), flow.sleep(HOUR)]),
  'Promise.race': (flow) => Promise.race([flow.waitFor('e'), flow.sleep(HOUR)]),
  chain: (flow, ship) => flow.race([flow.sleep(1).then(() => flow.waitFor('e').then(ship)), flow.sleep(HOUR)]),
  'async winner': (flow) => Promise.race([flow.waitFor('e'), nap(flow)]),
  'async loser': (flow) => Promise.race([wait(flow), flow.sleep(HOUR)]),
  'async members': (flow) => Promise.any([wait(flow), nap(flow)]),
  'nested race': (flow) => Promise.race([Promise.race([flow.waitFor('e'), flow.sleep(99 * HOUR)]), flow.sleep(HOUR)]),
  'nested flow.race': (flow) => Promise.race([flow.race([flow.waitFor('e')]), flow.sleep(HOUR)]),
  'late wait': (flow) => Promise.race([flow.sleep(1).then(() => flow.waitFor('e')), flow.sleep(HOUR)]),
} satisfies Record<string, Form>;
type FormName = keyof typeof FORMS;
const WITHDRAWN: readonly FormName[] = ['timeout', 'flow.race', 'Promise.race', 'chain'];

const shipped = new Set<unknown>();
const Rounds = defineWorkflow(import.meta, 'Rounds', async (flow, forms: readonly FormName[]) => {
  const [start, results] = [flow.now(), [] as unknown[]];
  for (const [round, form] of forms.entries()) {
    const ship = (event: unknown) => flow.step(`ship ${round}`, () => shipped.add(event) && event);
    results.push(await FORMS[form](flow, ship));
    await flow.sleep(start + 2 * (round + 1) * HOUR - flow.now());
  }
  return results;
});

/** A round takes two hours. Events can arrive during its race, and during the pause after it. */
const round = fc.record({
  form: fc.constantFrom(...(Object.keys(FORMS) as FormName[]), ...WITHDRAWN, 'async winner' as const),
  events: fc.tuple(fc.constantFrom(0, 0, 1, 2), fc.constantFrom(0, 1, 1, 2)),
  incidents: fc.tuple(briefIncident, briefIncident),
});
type Round = typeof round extends fc.Arbitrary<infer T> ? T : never;

/** Each round takes the oldest event. `Promise.race` parks a new run, and a stored one if its loser could take the next event. */
function model(rounds: readonly Round[], isStored: boolean): { outcome: unknown; shipped: unknown[] } {
  const [unread, results, shipped]: [string[], unknown[], unknown[]] = [[], [], []];
  for (const [index, { form, events }] of rounds.entries()) {
    if (!isStored && !['timeout', 'flow.race', 'chain'].includes(form))
      return { outcome: 'TROUPE_WORKFLOW_RACE_INVALID', shipped };
    unread.push(...namesOf(index, 0, events[0]));
    const event = unread.shift();
    unread.push(...namesOf(index, 1, events[1]));
    results.push(event);
    if (form === 'chain' && event !== undefined) shipped.push(event);
    const isWithdrawn = WITHDRAWN.includes(form) || (form === 'async winner' && unread.length > 0);
    if (event === undefined && !isWithdrawn && index < rounds.length - 1) return { outcome: DUPLICATE, shipped };
  }
  return { outcome: results, shipped };
}

const namesOf = (round: number, half: number, length: number): string[] =>
  Array.from({ length }, (_, index) => `${round}.${half}.${index}`);

it.each([false, true])('gives each event to the next round, or parks the run; begun by 0.8: %s', async (isStored) => {
  const property = fc.property(fc.array(round, { minLength: 2, maxLength: 4 }), async (rounds) => {
    shipped.clear();
    await using kit = await openApplication({ workflows: [Rounds] });
    if (isStored) kit.system.kernel.use(WorkflowNode).rulesForNewRun = RULES_OF_0_8;
    await kit.app.workflows.begin(
      Rounds,
      rounds.map(({ form }) => form),
      { id: 'r' },
    );
    const { startedAt = 0 } = (await kit.app.workflows.get(Rounds, 'r')) ?? {};
    for (const [index, { events, incidents }] of rounds.entries())
      for (const half of [0, 1] as const) {
        await kit.system.advance(
          startedAt + (2 * index + half) * HOUR + 30 * MINUTE - kit.system.kernel.host.clock.wall(),
        );
        for (const name of namesOf(index, half, events[half])) await kit.app.workflows.send(Rounds, 'r', 'e', name);
        await kit.suffer(incidents[half]);
      }
    await kit.system.advance(HOUR);
    const { output, error } = (await kit.app.workflows.get(Rounds, 'r')) ?? {};
    expect({ outcome: output ?? error?.code, shipped: [...shipped] }).toEqual(model(rounds, isStored));
  });
  await fc.assert(property, { numRuns: repetitions(160) });
});

/** The first event arrives after the race, and the second after the function has paused for an hour. */
it.each<[string, unknown, (flow: Flow) => Promise<unknown>]>([
  [
    'is awaited again',
    [1, 2],
    async (flow) => {
      const loser = wait(flow);
      await Promise.race([loser, flow.sleep(1)]);
      await nap(flow);
      return [await loser, await wait(flow)];
    },
  ],
  [
    'shares a wait that is awaited again',
    [1, 2],
    async (flow) => {
      const shared = flow.waitFor('e');
      await Promise.race([(async () => await shared)(), flow.sleep(1)]);
      await nap(flow);
      return [await shared, await wait(flow)];
    },
  ],
  [
    'is raced again',
    [1, 2],
    async (flow) => {
      const seen: unknown[] = [];
      for (let next = wait(flow); ; await nap(flow)) {
        const event = await Promise.race([next, flow.sleep(1)]);
        if (event !== undefined && seen.push(event) === 2) return seen;
        if (event !== undefined) next = wait(flow);
      }
    },
  ],
  [
    'handles events in a loop',
    [1, 2],
    async (flow) => {
      const seen: unknown[] = [];
      const listen = async (): Promise<never> => {
        for (;;) await wait(flow).then((event) => flow.step(`use ${seen.push(event)}`, () => {}));
      };
      await Promise.race([listen(), flow.sleep(1)]);
      return await flow.sleep(3 * HOUR).then(() => seen);
    },
  ],
  [
    'began beside an unrelated wait',
    [1, 2],
    async (flow) => {
      const first = wait(flow);
      await Promise.race([(async () => await flow.sleep(99 * HOUR))(), flow.sleep(1)]);
      await nap(flow);
      return [await first, await wait(flow)];
    },
  ],
  ...Object.entries<(flow: Flow) => Promise<unknown>>({
    'runs a step with its event': (flow) => wait(flow).then(() => flow.step('verify', () => {})),
    'is still working on its event': (flow) => wait(flow).then(() => flow.sleep(2 * HOUR)),
    'waits for a further event': (flow) => wait(flow).then(() => flow.waitFor('other')),
    'waits for several events together': (flow) => Promise.all([flow.waitFor('e'), flow.waitFor('other')]),
  }).map(([name, loser]): [string, string, (flow: Flow) => Promise<unknown>] => [
    name,
    DUPLICATE,
    async (flow) => {
      await Promise.race([loser(flow), flow.sleep(1)]);
      await nap(flow);
      return await wait(flow);
    },
  ]),
  [
    'has an event when the run continues as new',
    DUPLICATE,
    async (flow) => {
      await Promise.race([wait(flow), flow.sleep(1)]);
      await nap(flow);
      return await flow.continueAsNew();
    },
  ],
])('in a run of 0.8, an async function that has lost a Promise.race and %s gives %j', async (_what, outcome, body) => {
  const Raced = defineWorkflow(import.meta, 'Raced', body);
  await using kit = await openApplication({ workflows: [Raced] });
  kit.system.kernel.use(WorkflowNode).rulesForNewRun = RULES_OF_0_8;
  await kit.app.workflows.begin('Raced', undefined, { id: 'r' });
  for (const event of [1, 2]) {
    await kit.system.advance(0.7 * HOUR);
    await kit.app.workflows.send(Raced, 'r', 'e', event);
    await kit.suffer('stop');
  }
  await kit.system.advance(3 * HOUR);
  const { output, error } = (await kit.app.workflows.get(Raced, 'r')) ?? {};
  expect(output ?? error?.code).toEqual(outcome);
});

const slowly = async (flow: Flow, name: string, hours: number): Promise<string> => {
  await flow.sleep(hours * HOUR);
  return await flow.step(name, () => name);
};

it.each<[string, unknown, (flow: Flow) => Promise<unknown>]>([
  [
    'a wait after a race of async functions',
    ['a', 1, 2],
    async (flow) => [
      await Promise.any([slowly(flow, 'a', 1), slowly(flow, 'b', 9)]),
      await wait(flow),
      await wait(flow),
    ],
  ],
  [
    'a wait beside a race of steps and sleeps',
    [1, 'late'],
    (flow) => Promise.all([wait(flow), Promise.race([flow.sleep(9 * HOUR), flow.sleep(HOUR).then(() => 'late')])]),
  ],
  [
    'a wait that the loser begins later',
    expect.stringContaining('Use flow.race'),
    async (flow) => {
      await Promise.race([slowly(flow, 'a', 0.5).then(() => wait(flow)), flow.sleep(1)]);
      await nap(flow);
    },
  ],
  [
    'a wait that already has its event',
    expect.stringContaining('Use flow.race'),
    async (flow) => {
      const members = [flow.sleep(1), flow.waitFor('e')];
      await nap(flow);
      await Promise.race(members);
    },
  ],
])('in a new run, %s gives %j', async (_what, outcome, body) => {
  const Raced = defineWorkflow(import.meta, 'Raced', body);
  await using kit = await openApplication({ workflows: [Raced] });
  await kit.app.workflows.begin('Raced', undefined, { id: 'r' });
  for (const event of [1, 2]) {
    await kit.system.advance(0.7 * HOUR);
    await kit.settle(kit.app.workflows.send(Raced, 'r', 'e', event));
    await kit.suffer('stop');
  }
  await kit.system.advance(3 * HOUR);
  const { output, error } = (await kit.app.workflows.get(Raced, 'r')) ?? {};
  expect(output ?? error?.message).toEqual(outcome);
});
