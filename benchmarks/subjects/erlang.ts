import { erlangRelease, startEmulator } from '../peers/erlang/emulator.ts';
import { SUITES } from '../workloads/suites.ts';
import type { SuiteName } from '../workloads/workload.ts';
import type { Prepare, Subject } from './subject.ts';

const NO_COUNTERPART = [
  'counting-realistic-cold',
  'real-json',
  'real-text',
  'node-start',
  'node-start-one',
  'first-reply',
  'stop-on-threads',
  'timer-under-flood',
  'ask-1-busy',
];

const unavailable = () => (erlangRelease() === undefined ? '`erl` and `erlc` are not on the PATH' : undefined);
const { 'n-queens': _queens, ...withGenServer } = all('savina', 2, 'otp/');

export const subjects: readonly Subject[] = [
  {
    name: 'erlang',
    kind: 'peer',
    note: 'Erlang/OTP processes, which copy messages; one scheduler for local and spawn, one per side for threads, and two for savina',
    unavailable,
    suites: {
      local: all('local', 1, ''),
      spawn: all('spawn', 1, ''),
      threads: all('threads', 2, 'threads/'),
      savina: all('savina', 2, 'savina/'),
    },
  },
  {
    name: 'erlang:otp',
    kind: 'peer',
    note: 'gen_server on two schedulers, whose calls have a monitor and a timeout',
    unavailable,
    suites: { savina: withGenServer },
  },
];

function all(suite: SuiteName, schedulers: number, prefix: string): Readonly<Record<string, Prepare>> {
  const names = SUITES[suite].map((workload) => workload.name).filter((name) => !NO_COUNTERPART.includes(name));
  return Object.fromEntries(names.map((name) => [name, () => startEmulator(`${prefix}${name}`, schedulers)]));
}
