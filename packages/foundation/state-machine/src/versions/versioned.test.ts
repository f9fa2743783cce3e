import type { Ticks } from '@troupe/protocol';
import { expect, it } from 'vitest';
import { atOnce, snapshotInTurns } from '../incremental-snapshots.ts';
import { keyValue } from '../key-value/key-value.ts';
import { applyOf, runsUserCode } from '../machine-hooks.ts';
import { ownSnapshots } from '../pages/paged-snapshots.ts';
import { plainFromBytes, plainToBytes } from '../plain/plain-bytes.ts';
import type { LogIndex, StateMachine } from '../state-machine.ts';
import { bytesOf, rehearse } from './rehearsal.ts';
import { versioned, versionsOf } from './versioned.ts';
import { applySwitch } from './versions.ts';

const AT = { index: 1 as LogIndex, time: 0 as Ticks };
const counter = (step: number): StateMachine<{ count: number }, 'add', 'count' | 'new', number, number> => ({
  create: () => ({ count: 10 * step }),
  apply: (state) => (state.count += step),
  query: (state) => state.count,
  snapshot: plainToBytes,
  restore: (bytes) => plainFromBytes(bytes) as { count: number },
});
const both = (one = counter(1), two = counter(2)) =>
  versioned(two, {
    version: 2,
    previous: one,
    migrate: ({ count }) => ({ count: -count }),
    isNew: (call) => call === 'new',
  });

it('has the results and the bytes of the previous machine until the switch', () => {
  const [plain, machine] = [counter(1), both()];
  const [expected, state] = [plain.create(), machine.create()];
  expect(machine.apply(state, 'add', AT)).toBe(plain.apply(expected, 'add', AT));
  expect(machine.snapshot(state)).toEqual(plain.snapshot(expected));
  expect(() => machine.query(state, 'new')).toThrow(expect.objectContaining({ code: 'TROUPE_VERSION_NOT_YET' }));
  applySwitch(versionsOf(machine), state, { to: 2 });
  applySwitch(versionsOf(machine), state, { to: 2 });
  expect(machine.apply(machine.restore(machine.snapshot(state)), 'add', AT)).toBe(-9);
  expect(() => plain.restore(machine.snapshot(state))).toThrow();
});

it('ignores the founding of a group that has had a command, also after a restore', () => {
  const machine = both();
  const versions = versionsOf(machine);
  const [blank, used] = [machine.create(), machine.create()];
  machine.apply(used, 'add', AT);
  const states = [blank, used].flatMap((state) => [state, machine.restore(machine.snapshot(state))]);
  for (const state of states) applySwitch(versions, state, versions.founding);
  expect(states.map((state) => machine.query(state, 'count'))).toEqual([20, 20, 11, 11]);
});

it('restores the snapshot of a new member that lacks version 1, and applies nothing to it', () => {
  const machine = versioned(counter(2), { version: 2 });
  const state = machine.restore(machine.snapshot(machine.create()));
  expect(() => machine.apply(state, 'add', AT)).toThrow(expect.objectContaining({ code: 'TROUPE_VERSION_MISSING' }));
  applySwitch(versionsOf(machine), state, versionsOf(machine).founding);
  expect(machine.apply(state, 'add', AT)).toBe(22);
});

it('passes the optional methods on to the running version', () => {
  const withChecks = (step: number) => ({
    ...counter(step),
    growsState: () => step === 2,
    stateSize: () => step,
    digestItems: () => [step],
    raiseCounters: (state: { count: number }, margin: number) => void (state.count += step * margin),
  });
  const machine = both(withChecks(1), withChecks(2));
  const state = machine.create();
  const results = () => {
    machine.raiseCounters?.(state, 100);
    return [machine.growsState?.(state, 'add'), machine.stateSize?.(state), machine.digestItems?.(state), state.inner];
  };
  expect(results()).toEqual([false, 1, [1], { count: 110 }]);
  applySwitch(versionsOf(machine), state, { to: 2 });
  expect(results()).toEqual([true, 2, [2], { count: 90 }]);
  expect(both().growsState ?? both().snapshotInTurns).toBeUndefined();
});

it('calls a machine’s own incremental methods only where they would be called without it', () => {
  function* inTurns(): Generator<void, Uint8Array[], void> {
    yield;
    return [Uint8Array.of(7)];
  }
  const machine = both({ ...counter(1), snapshotInTurns: inTurns });
  const state = machine.create();
  expect(atOnce(snapshotInTurns(machine, state))).toEqual([Uint8Array.of(7)]);
  expect(atOnce(snapshotInTurns(ownSnapshots(machine), state))).toEqual([plainToBytes({ count: 10 })]);
});

it('changes the limits of a key-value machine at the switch, as if it had been restored with them', () => {
  const previous = keyValue({ storeBytesMax: 300, changesMax: 3 });
  const machine = versioned(keyValue({ changesMax: 2 }), { version: 2, previous });
  const state = machine.create();
  const put = (key: string) => machine.apply(state, { kind: 'put', key, value: 1 }, AT).kind;
  expect([...'abcde'].map(put).at(-1)).toBe('refused');
  applySwitch(versionsOf(machine), state, { to: 2 });
  expect([...'efg'].map(put)).toEqual(['put', 'put', 'put']);
  expect(
    applyOf(machine)(state, { kind: 'transaction', conditions: [], success: [], failure: [] } as never, AT).kind,
  ).toBe('transacted');
  expect(machine.snapshot(machine.restore(machine.snapshot(state)))).toEqual(machine.snapshot(state));
  expect(machine.version).toBe(previous.version);
  expect(runsUserCode(machine)).toBe(false);
});

it('rehearses a large state in many steps, and leaves it unchanged', () => {
  const machine = versioned(keyValue(), { version: 2, previous: keyValue(), migrate: (old) => old });
  const state = machine.create();
  for (let key = 0; key < 5_000; key++) machine.apply(state, { kind: 'put', key: `${key}`, value: 'x'.repeat(80) }, AT);
  const data = atOnce(bytesOf(machine, state));
  expect([...rehearse(versionsOf(machine), machine as never, data, 2)].length).toBeGreaterThan(20);
  expect(state.version).toBe(1);
});

it.each([
  [{ version: 1 }, /integer from 2/],
  [{ version: '2' }, /type number/],
  [{ version: 3, previous: counter(1) }, /version to be 2/],
  [{ version: 2, previous: both() }, /version to be 3/],
  [{ version: 3, previous: { ...both() } }, /unchanged result of versioned/],
  [{ version: 2, previous: {} }, /previous.create/],
  [{ version: 2, previous: { ...counter(1), version: 'first' } }, /machine.version to stay/],
  [{ version: 2, migrates() {} }, /among version, previous/],
  [undefined, /an object/],
])('rejects invalid options (%#)', (options, message) => {
  const expected = { code: 'TROUPE_DEFINITION_INVALID', message: expect.stringMatching(message) };
  expect(() => versioned(counter(2), options as never)).toThrow(expect.objectContaining(expected));
});

it('has types that require the new state, and the calls of old clients', () => {
  const narrow = {} as StateMachine<object, 'add', 'count', number, number>;
  // @ts-expect-error `migrate` must return the new state.
  () => versioned(counter(2), { version: 2, previous: counter(1), migrate: (old) => old.count });
  // @ts-expect-error The new machine must accept the queries of the previous one.
  () => versioned(narrow, { version: 2, previous: counter(1) });
  const three = versioned(counter(3), { version: 3, previous: both(), migrate: ({ count }) => ({ count }) });
  expect(versionsOf(three)).toMatchObject({ oldest: 1, latest: 3 });
});
