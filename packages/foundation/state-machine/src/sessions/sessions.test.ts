import { type Ticks, ticks } from '@troupe/protocol';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { keyValue } from '../key-value/key-value.ts';
import { plainFromBytes, plainToBytes } from '../plain/plain-bytes.ts';
import type { LogIndex, StateMachine } from '../state-machine.ts';
import { type SessionCommand, withSessions } from './sessions.ts';

/** Records the commands that it applies, so a command that was applied twice appears twice. */
const list: StateMachine<string[], string, undefined, number, readonly string[]> = {
  create: () => [],
  apply: (state, command) => state.push(command),
  query: (state) => [...state],
  snapshot: (state) => plainToBytes(state),
  restore: (data) => plainFromBytes(data) as string[],
};

const machine = withSessions(list, { lifetimeTicks: ticks(100), sessionsMax: 3, repliesMax: 4 });

function start() {
  let index = 0;
  let state = machine.create();
  return {
    apply: (command: SessionCommand<string>, time = 0) =>
      machine.apply(state, command, { index: ++index as LogIndex, time: time as Ticks }),
    applied: () => machine.query(state, undefined),
    restart: () => {
      state = machine.restore(machine.snapshot(state));
    },
  };
}

const command = (session: number, sequence: number, answeredBelow = 0): SessionCommand<string> => ({
  kind: 'session-command',
  session,
  sequence,
  answeredBelow,
  command: `${session}.${sequence}`,
});
/** Three steps that each open a session. */
const OPENED = Array.from({ length: 3 }, () => ({ session: 0, answeredBelow: 0, sequences: [], passed: 0 }));
const refused = (reason: string) => ({ kind: 'session-refused', reason });

describe('client sessions', () => {
  it('apply a command once, and give its duplicates the same result', () => {
    const { apply, applied, restart } = start();
    expect(apply({ kind: 'open-session' })).toEqual({ kind: 'session-opened', session: 1 });
    expect(apply(command(1, 1))).toEqual({ kind: 'done', result: 1 });
    expect(apply(command(1, 0))).toEqual({ kind: 'done', result: 2 });
    restart();
    expect(apply(command(1, 1))).toEqual({ kind: 'done', result: 1 });
    expect(applied()).toEqual(['1.1', '1.0']);
  });

  it('apply a command whose result is not plain data, report that to each duplicate, and can still take a snapshot', () => {
    const dated = withSessions({
      ...list,
      apply: (state, command: string) => [state.push(command), new Date(0)] as never,
    });
    const state = dated.create();
    const at = { index: 1 as LogIndex, time: ticks(0) };
    dated.apply(state, { kind: 'open-session' }, at);
    expect(dated.apply(state, command(1, 0), at)).toEqual(refused('malformed-result'));
    const restored = dated.restore(dated.snapshot(state));
    expect(dated.apply(restored, command(1, 0), at)).toEqual(refused('malformed-result'));
    expect(dated.query(restored, undefined)).toEqual(['1.0']);
  });

  it('leave no unhandled rejection from an asynchronous machine, which would end every member’s thread', async () => {
    const fail = async () => await Promise.reject(new Error('too late'));
    const late = withSessions({ ...list, apply: fail as never, query: fail as never });
    const state = late.create();
    const unheard: unknown[] = [];
    const hear = (error: unknown) => unheard.push(error);
    process.on('unhandledRejection', hear);
    try {
      for (const [at, each] of [{ kind: 'open-session' } as const, command(1, 0)].entries())
        late.apply(state, each, { index: (at + 1) as LogIndex, time: 0 as Ticks });
      late.query(state, undefined);
      await new Promise(setImmediate);
    } finally {
      process.off('unhandledRejection', hear);
    }
    expect(unheard).toEqual([]);
  });

  it('give a duplicate the original result even if it referred to state that has changed', () => {
    const open = withSessions({
      ...list,
      apply: (state: string[], each: string): readonly string[] => {
        state.push(each);
        return state;
      },
    });
    const at = { index: 1 as LogIndex, time: ticks(0) };
    const live = open.create();
    open.apply(live, { kind: 'open-session' }, at);
    open.apply(live, command(1, 0), at);
    const restored = open.restore(open.snapshot(live));
    for (const state of [live, restored]) {
      open.apply(state, command(1, 1), at);
      expect(open.apply(state, command(1, 0), at)).toEqual({ kind: 'done', result: ['1.0'] });
    }
    expect(open.snapshot(live)).toEqual(open.snapshot(restored));
  });

  it('drop acknowledged results, and reject late duplicates of their commands', () => {
    const { apply, applied, restart } = start();
    apply({ kind: 'open-session' });
    for (let sequence = 0; sequence < 4; sequence++) apply(command(1, sequence));
    expect(apply(command(1, 4))).toEqual(refused('too-many-unanswered'));
    expect(apply(command(1, 4, 2))).toEqual({ kind: 'done', result: 5 });
    restart();
    expect(apply(command(1, 1))).toEqual(refused('answered-before'));
    expect(apply(command(1, 3))).toEqual({ kind: 'done', result: 4 });
    expect(apply(command(1, 10 ** 12, 10 ** 12))).toEqual({ kind: 'done', result: 6 });
    expect(applied()).toHaveLength(6);
  });

  it('drop acknowledged results on a keep-alive', () => {
    const { apply } = start();
    apply({ kind: 'open-session' });
    apply(command(1, 0));
    apply(command(1, 1));
    expect(apply({ kind: 'keep-session', session: 1, answeredBelow: 1 })).toEqual({ kind: 'session-kept' });
    expect(apply(command(1, 0))).toEqual(refused('answered-before'));
    expect(apply({ kind: 'keep-session', session: 1 })).toEqual({ kind: 'session-kept' });
    expect(apply(command(1, 1))).toEqual({ kind: 'done', result: 2 });
  });

  it('expire when idle for too long, and not a tick earlier', () => {
    const { apply, applied } = start();
    apply({ kind: 'open-session' }, 0);
    expect(apply({ kind: 'keep-session', session: 1 }, 100)).toEqual({ kind: 'session-kept' });
    expect(apply(command(1, 0), 200)).toEqual({ kind: 'done', result: 1 });
    expect(apply(command(1, 0), 301)).toEqual(refused('session-expired'));
    expect(apply({ kind: 'keep-session', session: 1 }, 301)).toEqual(refused('session-expired'));
    expect(applied()).toHaveLength(1);
  });

  it('evict the least recently used session beyond the limit', () => {
    const { apply, restart } = start();
    for (let opened = 0; opened < 3; opened++) apply({ kind: 'open-session' }, 0);
    apply({ kind: 'keep-session', session: 1 }, 1);
    restart();
    apply({ kind: 'open-session' }, 2);
    expect(apply(command(2, 0), 2)).toEqual(refused('session-expired'));
    expect(apply(command(1, 0), 2)).toMatchObject({ kind: 'done' });
    expect(apply({ kind: 'close-session', session: 1 }, 2)).toEqual({ kind: 'session-closed' });
    expect(apply(command(1, 1), 2)).toEqual(refused('session-expired'));
  });

  it('apply nothing for a malformed command', () => {
    const { apply, applied } = start();
    apply({ kind: 'open-session' });
    for (const each of [null, 'x', {}, { kind: 'session-command', session: 1 }, { ...command(1, 0), sequence: -1 }])
      expect(apply(each as never)).toEqual(refused('malformed-command'));
    expect(applied()).toEqual([]);
  });

  it('apply a block of commands as they would apply each one', async () => {
    const sequences = fc.array(fc.nat({ max: 8 }), { minLength: 1, maxLength: 8 });
    const batch = fc.record({
      session: fc.nat({ max: 4 }),
      answeredBelow: fc.nat({ max: 4 }),
      sequences,
      passed: fc.nat({ max: 60 }),
    });
    await fc.assert(
      fc.property(fc.array(batch, { maxLength: 12 }), (batches) => {
        const [alone, together] = [machine.create(), machine.create()];
        let at = { index: 0 as LogIndex, time: 0 as Ticks };
        for (const { session, answeredBelow, sequences, passed } of [...OPENED, ...batches]) {
          at = { index: (at.index + 1) as LogIndex, time: (at.time + passed) as Ticks };
          const open = { kind: 'open-session' } as const;
          if (session === 0) expect(machine.apply(together, open, at)).toEqual(machine.apply(alone, open, at));
          const apply = machine.commandsOf(together, session, answeredBelow, at);
          expect(apply(-1, 'x')).toEqual(refused('malformed-command'));
          for (const sequence of sequences) {
            const each = { ...command(session, sequence, answeredBelow), command: 'x' } as SessionCommand<string>;
            expect(apply(sequence, 'x')).toEqual(machine.apply(alone, each, at));
          }
        }
        expect(machine.query(together, undefined)).toEqual(machine.query(alone, undefined));
      }),
    );
  });

  it('reject the snapshot of another machine, and invalid limits', () => {
    expect(() => machine.restore(plainToBytes(['sessions 0', [], new Uint8Array()]))).toThrow("expected 'sessions 1'");
    expect(() => withSessions(list, { sessionsMax: 0 })).toThrow('sessionsMax');
  });

  it('apply each command at most once and answer duplicates consistently, in any arrival order', async () => {
    const step = fc.record({
      session: fc.nat({ max: 3 }),
      sequence: fc.nat({ max: 6 }),
      answered: fc.nat({ max: 3 }),
      passed: fc.constantFrom(0, 0, 1, 60),
      restart: fc.boolean(),
    });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 80 }), (all) => {
        const { apply, applied, restart } = start();
        const answers = new Map<string, unknown>();
        let time = 0;
        for (let opened = 0; opened < 3; opened++) apply({ kind: 'open-session' });
        for (const { session, sequence, answered, passed, restart: isRestarted } of all) {
          time += passed;
          if (isRestarted) restart();
          const result = apply(command(session, sequence, Math.min(answered, sequence)), time);
          if (result.kind !== 'done') continue;
          const name = `${session}.${sequence}`;
          if (answers.has(name)) expect(result).toEqual(answers.get(name));
          answers.set(name, result);
        }
        expect(new Set(applied()).size).toBe(applied().length);
        expect(new Set(applied())).toEqual(new Set(answers.keys()));
      }),
      { numRuns: 500 },
    );
  });
});

describe('the results of a key-value store', () => {
  const at = { index: 1 as LogIndex, time: 0 as Ticks };
  function session(store: ReturnType<typeof keyValue>) {
    const wrapped = withSessions(store);
    const state = wrapped.create();
    wrapped.apply(state, { kind: 'open-session' }, at);
    return { apply: wrapped.commandsOf(state, 1, 0, at), get: () => wrapped.query(state, { kind: 'get', key: 'k' }) };
  }

  it('share no value with the store', () => {
    const { apply, get } = session(keyValue());
    apply(0, { kind: 'put', key: 'k', value: [1] });
    const compared = apply(1, { kind: 'compare-and-delete', key: 'k', expected: { revision: 9 } });
    const success = [{ kind: 'get', key: 'k' }];
    const transacted = apply(2, { kind: 'transaction', conditions: [], success, failure: [] } as never);
    type Found = { value: number[] };
    (compared as unknown as { result: { found: Found } }).result.found.value.push(2);
    (transacted as unknown as { result: { results: [Found] } }).result.results[0].value.push(3);
    expect(get()).toMatchObject({ entry: { value: [1] } });
  });

  it('are repeated unchanged if a wrapper reuses one object for them', () => {
    const store = keyValue();
    const reused = {};
    const { apply } = session({ ...store, apply: (...all) => Object.assign(reused, store.apply(...all)) });
    const put = { kind: 'put', key: 'k', value: 1 } as const;
    apply(0, put);
    apply(1, put);
    expect(apply(0, put)).toEqual({ kind: 'done', result: { kind: 'put', revision: 1 } });
  });
});
