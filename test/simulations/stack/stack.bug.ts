/** Injected bugs, which `stack` must find. */
import { currentProcess } from '@troupe/actors/host';
import { methodBug, type ServiceBug } from './method.bug.ts';

interface Tell {
  previous: Tell | undefined;
}

export const bugs: readonly ServiceBug[] = [
  methodBug({
    id: 'outbox-1',
    what: 'a tell names the oldest pending tell as its predecessor',
    service: 'entity',
    method: ['entity/src/delivery/outbox.ts', 'Outbox', 'transmit'],
    replacement(transmit, tell: Tell) {
      const { previous } = tell;
      while (tell.previous?.previous !== undefined) tell.previous = tell.previous.previous;
      transmit(tell);
      tell.previous = previous;
    },
  }),
  methodBug({
    id: 'key-value-1',
    what: 'a transaction applies only the first half of its puts',
    service: 'raft',
    method: ['replication/src/key-value-store.ts', 'KeyValueStore', 'transaction'],
    replacement(transact, transaction: { success: { kind: string; key: string }[] }, options: object) {
      const puts = transaction.success.filter(({ kind }) => kind === 'put');
      const dropped = puts.slice(Math.ceil(puts.length / 2));
      const success = transaction.success.map((each) =>
        dropped.includes(each) ? { kind: 'get', key: each.key } : each,
      );
      return transact({ ...transaction, success }, options);
    },
  }),
  methodBug({
    id: 'cache-1',
    what: 'a delete does not revoke a load in progress',
    service: 'cache',
    method: ['cache/src/member/leases.ts', 'Leases', 'revoke'],
    replacement() {},
  }),
  methodBug({
    id: 'cache-2',
    what: 'a replica ignores deletes',
    service: 'cache',
    method: ['cache/src/member/member.ts', 'Member', 'replicate'],
    replacement: (replicate, round: { changes: unknown[][] }) =>
      replicate({ ...round, changes: round.changes.filter(([, , value]) => value !== null) }),
  }),
  methodBug({
    id: 'cache-3',
    what: 'a read does not protect an entry from eviction',
    service: 'cache',
    method: ['cache/src/member/partition.ts', 'Partition', 'markUsed'],
    replacement() {},
  }),
  methodBug({
    id: 'cache-4',
    what: 'a write that is sent again is applied again',
    service: 'cache',
    method: ['cache/src/member/round.ts', 'Round', 'execute'],
    replacement: (execute, client: string, batch: unknown) =>
      execute(`${client}/${currentProcess()?.host.clock.now()}`, batch),
  }),
];
