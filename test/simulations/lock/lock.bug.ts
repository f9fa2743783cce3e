/** Known defects of distributed locks, which the simulation must find. */

import {
  type Done,
  LOCK_RULES,
  type LockResult,
  type LockRules,
  type LockServer,
  lockTable,
  type Ticket,
} from '@troupe/lock';
import type { AnyShape } from '@troupe/protocol';
import type { InjectedBug } from '@troupe/sim';
import type { LockObserved } from './audit.ts';
import { lockSimulation, type Parts } from './lock.ts';
import { server, type Table } from './node.ts';

const ANY_CLAIM = '*';

export const bugs: readonly InjectedBug<AnyShape, LockObserved>[] = [
  bug('lock-1', 'the resource does not check fencing tokens', { guard: () => ({ accepts: () => true }) }),
  bug('lock-2', 'a grant is used although its lease ended while the client waited', rules({ isUsable: () => true })),
  bug('lock-3', 'a release deletes the lock of any holder', { table: releasingHolder(() => true) }),
  bug('lock-4', 'a client takes its earlier claim for its current one', { claimId: (client) => client }),
  bug('lock-5', 'the holder is not notified when its lease expires', rules({ expiryDelay: () => 1e6 })),
  bug(
    'lock-6',
    'a lost connection gives up the lock',
    tickets((ticket) => ({
      renew: (done) => ticket.renew((result) => done(result.kind === 'failed' ? { kind: 'absent' } : result)),
    })),
  ),
  bug(
    'lock-7',
    'a claim is not released if its request got no answer',
    tickets((ticket) => {
      let isAnswered = false;
      return {
        acquire: (done) =>
          ticket.acquire((result) => {
            isAnswered ||= result.kind !== 'failed';
            done(result);
          }),
        release: (done) => (isAnswered ? ticket.release(done) : done({ kind: 'released' })),
      };
    }),
  ),
  bug('lock-8', 'a release compares and deletes in two requests', {
    server: comparingThenDeleting,
    table: releasingHolder((id) => id === ANY_CLAIM),
  }),
  bug('lock-9', 'a lease is counted from its reply', rules({ leaseStart: (_sentAt, receivedAt) => receivedAt })),
  bug('lock-10', 'an attempt that reached a minority is not released', rules({ releasesMinority: () => false })),
  bug('lock-11', 'a server forgets its locks when it restarts', {
    serverCore: (table) => ({ ...server(table), init: (options) => server(table).init(options, undefined) }),
  }),
  bug('lock-12', 'leases are measured by a wall clock, which jumps', {
    scheduler(scheduler) {
      const jumpAt = scheduler.choose('wall clock jumps', 1_000);
      return { ...scheduler, now: () => scheduler.now() + (scheduler.now() < jumpAt ? 200 : 0) };
    },
  }),
  bug('lock-13', 'a quorum grants a token that only one server has stored', rules({ mustStoreToken: () => false })),
];

function bug(id: string, what: string, parts: Partial<Parts>): InjectedBug<AnyShape, LockObserved> {
  return { id, what, inject: () => lockSimulation(parts) };
}

function rules(replaced: Partial<LockRules>): Partial<Parts> {
  return { rules: { ...LOCK_RULES, ...replaced } };
}

function tickets(replace: (ticket: Ticket) => Partial<Ticket>): Partial<Parts> {
  return {
    backend: (backend) => ({
      ...backend,
      open(claim, wake) {
        const ticket = backend.open(claim, wake);
        return {
          acquire: (done) => ticket.acquire(done),
          renew: (done) => ticket.renew(done),
          release: (done) => ticket.release(done),
          ...replace(ticket),
        };
      },
    }),
  };
}

/** Returns a table in which a release with a matching id removes the current holder. */
function releasingHolder(matches: (id: string) => boolean): Table {
  return {
    ...lockTable,
    apply(table, command, at) {
      if (command.kind !== 'release' || !matches(command.id)) return lockTable.apply(table, command, at);
      const [id = command.id] = lockTable.query(table, [command.key]);
      return lockTable.apply(table, { ...command, id }, at);
    },
  };
}

function comparingThenDeleting(inner: LockServer): LockServer {
  const tokens = new Map<string, number>();
  return {
    execute(command, done) {
      const remember: Done<LockResult> = (result) => {
        if (result.kind === 'granted' && command.kind !== 'info') tokens.set(command.id, result.token);
        done(result);
      };
      if (command.kind !== 'release') return inner.execute(command, remember);
      inner.execute({ kind: 'info', key: command.key }, (holder) => {
        const isOwn = holder.kind === 'holder' && holder.token === tokens.get(command.id);
        inner.execute(isOwn ? { ...command, id: ANY_CLAIM } : command, done);
      });
    },
  };
}
