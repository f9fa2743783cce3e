import { describe, expect, it } from 'vitest';
import { type NodeId, nodeId, type Ticks } from '../brand.ts';
import type { Core } from '../core.ts';
import { isTroupeError } from '../error.ts';
import type { RequestId } from '../event.ts';
import type { Shape } from '../shape.ts';
import { checkCore } from './check-core.ts';

interface State {
  seen: string[];
  extra?: unknown;
}
type Simple = Shape<{
  Options: { nodes: NodeId[] };
  State: State;
  Message: string[];
  Request: string[];
  Reply: string;
}>;

const run = {
  options: { nodes: [nodeId('a'), nodeId('b')] },
  durable: undefined,
  events: [['x'], ['y'], ['z']].map((request) => ({ kind: 'request' as const, now: 1 as Ticks, id: null, request })),
  choices: [],
};

const core = (step: Core<Simple>['step'], init: Core<Simple>['init'] = () => ({ seen: [] })): Core<Simple> => ({
  name: 'simple',
  init,
  step,
});
const ruleBroken = (broken: Core<Simple>) => {
  try {
    checkCore(broken, [run]);
  } catch (error) {
    if (isTroupeError(error, 'TROUPE_CORE_NOT_CONFORMING')) return error.data['rule'];
    return isTroupeError(error) ? error.code : error;
  }
  return 'none';
};

const B = nodeId('b');

describe('checkCore', () => {
  it('accepts a conforming core', () => {
    const good = core((state, event, out) => {
      if (event.kind !== 'request') return;
      state.seen.push(...event.request);
      out.send(B, [...state.seen]);
    });
    expect(ruleBroken(good)).toBe('none');
  });

  it('finds data kept outside the state', () => {
    let calls = 0;
    expect(ruleBroken(core((_state, _event, out) => out.send(B, [`${calls++}`])))).toMatch(/^the same effects/);
    expect(ruleBroken(core((state) => void state.seen.push(`${calls++}`)))).toMatch(/^the same state/);
  });

  it('finds a core that relies on object identity', () => {
    const known = new WeakSet<State>();
    const broken = core((state, _event, out) => {
      if (known.has(state)) out.send(B, []);
      known.add(state);
    });
    expect(ruleBroken(broken)).toMatch(/^the same effects/);
  });

  it('finds state that is not plain data', () => {
    expect(ruleBroken(core((state) => void (state.extra = () => 1)))).toBe('TROUPE_NOT_PLAIN_DATA');
  });

  it('finds an event that the step mutates', () => {
    const broken = core((_state, event) => void (event.kind === 'request' && event.request.push('mine')));
    expect(ruleBroken(broken)).toBe('an event that the step leaves as it is');
  });

  it('finds an event that a later step mutates', () => {
    const broken = core((state, event) => {
      (state.extra as string[] | undefined)?.push('later');
      if (event.kind === 'request') state.extra = event.request;
    });
    expect(ruleBroken(broken)).toBe('events that share no structure with what the state mutates');
  });

  it('finds a message that shares structure with the state', () => {
    const broken = core((state, _event, out) => {
      state.seen.push('more');
      out.send(B, state.seen);
    });
    expect(ruleBroken(broken)).toBe('effects that share no structure with the state');
  });

  it('finds effects that depend on the order of options.nodes', () => {
    const broken = core(
      (state, _event, out) => {
        for (const id of state.seen) out.send(id as NodeId, []);
      },
      ({ nodes }) => ({ seen: [...nodes] }),
    );
    expect(ruleBroken(broken)).toMatch(/sort ids$/);
  });

  it('accepts a core that sends the whole node list unchanged, as a snapshot does', () => {
    const telling = core(
      (state, _event, out) => out.send(B, [...state.seen]),
      ({ nodes }) => ({ seen: [...nodes] }),
    );
    expect(ruleBroken(telling)).toBe('none');
  });

  it('finds a request that is answered twice', () => {
    const events = run.events.map((event, id) => ({ ...event, id: id as RequestId }));
    const check = (times: number) => () =>
      checkCore<Simple>(
        core((_state, event, out) => {
          for (let i = 0; i < times; i++) if (event.kind === 'request') out.reply(event.id, 'done');
        }),
        [{ ...run, events }],
      );
    expect(check(1)).not.toThrow();
    expect(check(2)).toThrow(/one reply to a request/);
  });

  it('finds an init that changes its options', () => {
    const broken = core(
      () => {},
      ({ nodes }) => ({ seen: nodes.splice(0) }),
    );
    expect(ruleBroken(broken)).toBe('options that init leaves as they are');
  });

  it('finds a step that mutates the shared options', () => {
    const broken = core(
      (state) => void state.seen.push(...state.seen.slice(0, 1)),
      ({ nodes }) => ({ seen: nodes }),
    );
    expect(ruleBroken(broken)).toBe('options that share no structure with what the state mutates');
  });
});
