import type { NodeId } from '@troupe/protocol';
import { describe, expect, it } from 'vitest';
import { RandomChooser } from './choices/random-chooser.ts';
import { checkDefinition } from './definition.ts';
import { coreRunnable } from './run/runnable.ts';
import { defineSimulation, type Simulation } from './simulation.ts';
import { type Mutex, mutexSimulation } from './testing/mutual-exclusion.fixture.ts';
import { CoreRun } from './world/core-run.ts';

type Sim = Simulation<Mutex, { entries: number }>;

const run = (part: Partial<Sim>) => new CoreRun({ ...mutexSimulation(), ...part }, new RandomChooser(1)).run();

describe('properties', () => {
  it('fail a run if they return false or a string', () => {
    expect(run({ always: { no: () => false } }).violation).toMatchObject({
      kind: 'always',
      property: 'no',
      events: 0,
      message: 'it does not hold',
    });
    expect(run({ always: { why: () => 'because' } }).violation).toMatchObject({ property: 'why', message: 'because' });
    expect(run({ finally: { end: () => 'too late' } }).violation).toMatchObject({
      kind: 'finally',
      property: 'end',
      message: 'too late',
    });
  });

  it('under eventually must hold in the fault-free phase, or are reported with their reason', () => {
    const { violation, ticks } = run({ eventually: { never: () => 'still waiting' }, livenessTicks: 50 });
    expect(violation).toMatchObject({
      kind: 'eventually',
      property: 'never',
      message: 'it did not hold within 50 ticks after faults stopped: still waiting',
    });
    expect(ticks).toBeLessThanOrEqual(350);
  });

  it('under sometimes are reached by returning true, not a string', () => {
    const outcome = run({
      sometimes: {
        'somebody is in': ({ nodes }) => nodes.some(({ state }) => state.phase === 'in'),
        never: () => 'not yet',
      },
    });
    expect(outcome.reached).toEqual(['somebody is in']);
  });

  it('under finally are checked after the whole fault-free phase, even if progress came earlier', () => {
    const { violation, ticks } = run({
      clients: (world) => world.after(299, () => world.request(world.nodes[0] as NodeId, { kind: 'enter' })),
      safetyTicks: 300,
      eventually: { 'a node is up': ({ nodes }) => nodes.some(({ isUp }) => isUp) },
      finally: { 'who asked was let in': ({ observed }) => observed.entries === 1 },
    });
    expect(violation).toBeUndefined();
    expect(ticks).toBeGreaterThan(300);
  });

  it('that throw are distinguished from a core that throws', () => {
    const bad = (): never => {
      throw new RangeError('oh');
    };
    for (const part of ['always', 'finally', 'sometimes', 'eventually'] as const)
      expect(run({ [part]: { 'bad one': bad } }).violation).toMatchObject({
        kind: 'error',
        property: "TROUPE_SIM_THREW property 'bad one'",
        message: expect.stringContaining('RangeError: oh') as unknown,
      });
    expect(run({ observer: { init: () => ({ entries: 0 }), on: bad } }).violation?.property).toBe(
      'TROUPE_SIM_THREW the observer',
    );
    expect(run({ always: { x: bad } }).violation?.property.split(' ')[0]).toBe('TROUPE_SIM_THREW');
    expect(run({ clients: bad }).violation?.property).toBe('TROUPE_SIM_THREW clients');
    expect(run({ clients: (world) => world.after(5, bad) }).violation).toMatchObject({
      property: 'TROUPE_SIM_THREW a client',
      at: 5,
    });
    const lying = { ...mutexSimulation(), byzantine: { nodes: (n: number) => n, adversary: bad } };
    const told = Array.from({ length: 10 }, (_, seed) => new CoreRun(lying, new RandomChooser(seed)).run().violation);
    expect(told.map((violation) => violation?.property)).toContain('TROUPE_SIM_THREW the adversary');
    const { core } = mutexSimulation();
    expect(run({ core: { ...core, step: bad } }).violation).toMatchObject({ kind: 'error', property: 'RangeError' });
    expect(run({ core: { ...core, init: bad } }).violation).toMatchObject({
      kind: 'error',
      property: 'RangeError',
      states: [],
    });
  });

  it('that return a promise or undefined are rejected', () => {
    for (const part of ['always', 'finally', 'sometimes', 'eventually'] as const) {
      const promising = { [part]: { async: () => Promise.resolve(true) } } as unknown as Partial<Sim>;
      expect(run(promising).violation).toMatchObject({
        property: 'TROUPE_SIM_DEFINITION',
        message: expect.stringMatching(/Property 'async' returned a promise/) as unknown,
      });
      expect(run({ [part]: { none: () => undefined } } as unknown as Partial<Sim>).violation?.message).toMatch(
        /returned undefined/,
      );
    }
  });

  it('under eventually find a livelock that needs a fault-free phase to be detected', () => {
    // Two requests with the same timestamp both wait forever. That is safe, but makes no progress.
    const { core } = mutexSimulation();
    const stuck: typeof core = {
      ...core,
      step: (state, event, out) => {
        if (
          event.kind === 'message' &&
          event.message.kind === 'request' &&
          state.phase === 'wants' &&
          state.mine === event.message.at
        )
          state.deferred.push(event.from);
        else core.step(state, event, out);
      },
    };
    const { eventually: _, ...without } = mutexSimulation();
    const count = (simulation: Sim) => {
      let found = 0;
      for (let seed = 0; seed < 100; seed++)
        if (new CoreRun({ ...simulation, core: stuck }, new RandomChooser(seed)).run().violation !== undefined) found++;
      return found;
    };
    expect(count(mutexSimulation())).toBeGreaterThan(10);
    expect(count(without)).toBe(0);
  });
});

describe('a definition', () => {
  it('that is valid is accepted', () => {
    expect(() => checkDefinition(mutexSimulation())).not.toThrow();
    expect(() => defineSimulation(mutexSimulation())).not.toThrow();
  });

  it.each<[string, object, RegExp]>([
    ['no name', { name: '' }, /Invalid simulation definition: expected a name, got ''/],
    ['no core', { core: {} }, /a core with init and step/],
    ['no options', { options: 3 }, /options to be a function/],
    ['no nodes', { nodes: 0 }, /nodes to be an integer from 1 to 1000, or a range \[min, max\].*got 0/],
    ['a reversed node range', { nodes: [3, 2] }, /nodes to be .* got \[3,2\]/],
    ['half a node', { nodes: 2.5 }, /nodes to be/],
    ['a negative duration', { safetyTicks: -1 }, /safetyTicks to be a non-negative integer/],
    ['a property that is not a function', { always: { x: true } }, /always 'x' to be a function/],
    [
      'a loss rate above 100%',
      { faults: { links: { lossPerMille: 1_001 } } },
      /lossPerMille to be an integer from 0 to 1000/,
    ],
    [
      'a string as the loss rate',
      { faults: { links: { lossPerMille: '5' } } },
      /lossPerMille to be an integer.* got "5"/,
    ],
    ['a negative delay', { faults: { links: { delayMax: -1 } } }, /delayMax to be an integer.* got -1/],
    ['a string as a flag', { faults: { disks: { full: 'no' } } }, /full to be a boolean, got "no"/],
    [
      'a drift that stops a clock',
      { faults: { clocks: { driftPerMillion: 1_000_000 } } },
      /driftPerMillion to be an integer from 0 to 999999/,
    ],
    ['misspelt properties', { allways: {} }, /the simulation to be one of name, .*always, .* got 'allways'/],
    ['unknown faults', { faults: { link: {} } }, /faults to be one of links, processes, disks, clocks.* got 'link'/],
    [
      'a misspelt fault',
      { faults: { disks: { failuresPerMille: 9 } } },
      /faults.disks to be one of delayMax, .* got 'failuresPerMille'/,
    ],
    [
      'more crashes than nodes',
      { faults: { processes: { crashes: (n: number) => n + 1 } } },
      /crashes\(2\) to return an integer from 0 to 2.* got 3/,
    ],
    ['a crashes field that is not a function', { faults: { processes: { crashes: 1 } } }, /crashes to be a function/],
    ['an unknown model', { model: { kind: 'quantum' } }, /model.kind to be one of asynchronous/],
    [
      'a negative number of Byzantine nodes',
      { byzantine: { nodes: () => -1, adversary: () => [] } },
      /byzantine.nodes\(2\)/,
    ],
    ['an observer without on', { observer: { init: () => ({}) } }, /observer to have init and on/],
  ])('with %s is rejected', (_, part, message) => {
    const make = () => coreRunnable({ ...mutexSimulation(), ...part } as Sim);
    expect(make).toThrow(message);
    expect(make).toThrow(expect.objectContaining({ code: 'TROUPE_SIM_DEFINITION' }) as Error);
  });

  it.each<[string, Sim['options'], RegExp]>([
    [
      'from a range that is NaN',
      (_self, _nodes, draw) => draw('x', Number.NaN) as never,
      /choose\(\) to be an integer.* NaN/,
    ],
    ['with one label but two ranges', (self, _, draw) => draw('x', self === 'n1' ? 5 : 2) as never, /ranges, 5 and 2/],
  ])('whose options are drawn %s is rejected', (_, options, message) => {
    expect(() => run({ options })).toThrow(message);
    expect(() => run({ options })).toThrow(expect.objectContaining({ code: 'TROUPE_SIM_DEFINITION' }) as Error);
  });

  it.each<[string, (world: Parameters<NonNullable<Sim['clients']>>[0]) => void, RegExp]>([
    ['waits for half a tick', (world) => world.after(0.5, () => {}), /a non-negative integer, got 0.5/],
    ['goes back in time', (world) => world.after(-1, () => {}), /got -1/],
    ['chooses among zero alternatives', (world) => world.choose('x', 0), /choose\(\) to be an integer from 1/],
    [
      'asks an unknown node',
      (world) => world.request('n99' as never, { kind: 'enter' }),
      /a node in this run, got n99/,
    ],
  ])('whose client %s is rejected at run time', (_, clients, message) => {
    expect(run({ clients }).violation).toMatchObject({
      property: 'TROUPE_SIM_DEFINITION',
      message: expect.stringMatching(message) as unknown,
    });
  });
});
