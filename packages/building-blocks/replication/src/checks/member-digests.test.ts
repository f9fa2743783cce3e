import { type MachineCommand, machineOf } from '@troupe/state-machine';
import { ScanQueue } from '@troupe/state-machine/internal';
import { expect, it } from 'vitest';
import { markerOf, memberMachine } from '../member-machine.ts';
import { MemberDigests } from './member-digests.ts';

it('never overlaps a digest with another call of a user’s snapshotInTurns', () => {
  let open = 0;
  const overlaps: number[] = [];
  const machine = {
    create: () => null,
    apply: () => null,
    query: () => null,
    snapshot: () => Uint8Array.of(1),
    restore: () => null,
    *snapshotInTurns() {
      overlaps.push(open++);
      try {
        yield;
        return [Uint8Array.of(1)];
      } finally {
        open--;
      }
    },
  };
  const running = machineOf(memberMachine(machine, {}));
  const host = { now: () => 0, after: () => () => {} };
  const member = { scans: (running.scans = new ScanQueue()) };
  const digests = new MemberDigests({ host, rank: 0, machine, member, state: running.state } as never);
  const run = (command: object): void =>
    digests.onApplied(command as MachineCommand, running(command as MachineCommand));
  const begin = (id: string): void => {
    digests.answer({ kind: 'digest-expect', id });
    run({ kind: 'apply', commands: [{ index: 1, time: 0, data: markerOf(id) }] });
  };
  begin('before');
  run({ kind: 'snapshot', goesOn: false });
  begin('during');
  run({ kind: 'snapshot', goesOn: true });
  begin('after');
  begin('last');
  expect(overlaps).toEqual([0, 0, 0, 0]);
  const kinds = ['before', 'during', 'after', 'last'].map((id) => digests.answer({ kind: 'digest-continue', id }).kind);
  expect(kinds).toEqual(['digest-failed', 'digest-failed', 'digest-failed', 'digest']);
});
