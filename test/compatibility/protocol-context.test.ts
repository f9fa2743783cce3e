/** Unit tests of applications build a context by hand, so a new required field would stop them from compiling. */
import { type ProtocolContext, protocol } from 'troupe/compose';
import { expect, it } from 'vitest';
import { Network } from '../compose/fixtures/network.ts';

const counter = protocol({
  init: () => ({ total: 0 }),
  writes: { add: (state, by: number) => (state.total += by) },
  on: { add: ({ local }, by: number) => local.add(by) },
  timers: { grow: { every: 1_000_000, run: ({ local }) => local.add(1) } },
});

it('generators accept a context with only the fields of release 0.5', () => {
  const unused = undefined as never;
  const context: ProtocolContext<typeof counter.definition.writes> = {
    self: unused,
    nodes: [],
    others: [],
    id: 'test',
    local: {
      *add(by) {
        yield* [];
        return by;
      },
    },
    majority: unused,
    all: unused,
    at: unused,
    quorum: unused,
    tell: unused,
    sleep: unused,
    random: unused,
    now: unused,
  };
  expect(counter.definition.on.add(context, 5).next().value).toBe(5);
  expect(counter.definition.timers?.['grow']?.run(context).next().value).toBe(1);
});

it('parts may have the names of newer fields, and a spread context has only the parts', () => {
  const core = protocol({
    uses: { until: counter, send: counter, parallel: counter, race: counter },
    on: {
      *run(context) {
        const { until, send, parallel, race } = { ...context };
        const sum = (yield* until.add(1)) + (yield* send.add(2)) + (yield* parallel.add(3)) + (yield* race.add(4));
        return [sum, Object.keys(context)];
      },
    },
  });
  expect(new Network(core).ask('run').value).toEqual([10, ['parallel', 'race', 'send', 'until']]);
});

it('a generator may assign its own fields with those names', () => {
  const core = protocol({
    uses: { counter },
    on: {
      run(context) {
        const extended = Object.assign(context as object, { until: 1, send: 2, parallel: 3, race: 4 });
        return context.counter.add(extended.until + extended.send + extended.parallel + extended.race);
      },
    },
  });
  expect(new Network(core).ask('run').value).toBe(10);
});
