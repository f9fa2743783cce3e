/** Known bugs in distributed transactions, which the simulator must find. `three-phase-commit.bug.ts` has `transaction-11`. */

import type { StorePart, TransactionCoordinator, TransactionParticipant } from '@troupe/commit';
import type { AnyShape } from '@troupe/protocol';
import { type Mutation, mutate } from '@troupe/protocol/testing';
import type { InjectedBug } from '@troupe/sim';
import { LOG, machineOf, PARTS, type Parts } from './transaction/nodes.ts';
import type { TransactionsObserved } from './transaction/observer.ts';
import { transactionSimulation } from './transaction.ts';

type TransactionBug = InjectedBug<AnyShape, TransactionsObserved>;

const bug = (id: string, what: string, parts: Partial<Parts>): TransactionBug => ({
  id,
  what,
  inject: () => transactionSimulation({ ...PARTS, ...parts }),
});
const coordinator = (mutation: Mutation<TransactionCoordinator>) => ({
  coordinator: mutate(PARTS.coordinator, mutation),
});
const participant = (mutation: Mutation<TransactionParticipant>) => ({
  participant: mutate(PARTS.participant, mutation),
});

const withoutValidation: Parts['store'] = {
  ...PARTS.store,
  apply(state, request, at) {
    if (request.kind !== 'prepare') return PARTS.store.apply(state, request, at);
    return PARTS.store.apply(state, { ...request, payload: { ...(request.payload as StorePart), reads: [] } }, at);
  },
  query: (state, query) => PARTS.store.query(state, query.kind === 'get' ? query : { ...query, reads: [] }),
};

export const bugs: readonly TransactionBug[] = [
  bug(
    'transaction-1',
    'recovery skips transactions whose coordinator crashed between prepare and decision',
    coordinator({
      after(_event, { running }) {
        for (const [id, { parts, phase }] of running) if (parts === null && phase === 'deciding') running.delete(id);
      },
      out: (out, { running }) => ({
        send(to, message) {
          if (message.kind !== 'decide' || running.get(message.id)?.parts !== null) out.send(to, message);
        },
      }),
    }),
  ),
  bug(
    'transaction-2',
    'a vote is sent before it is durable',
    participant({
      after(_event, { transactions }, out) {
        for (const [id, { entry, waiting }] of transactions)
          if (entry.phase === 'prepared')
            for (const caller of waiting.splice(0))
              out.reply(caller, { kind: 'report', id, state: 'prepared', reason: null });
      },
    }),
  ),
  bug(
    'transaction-3',
    'a commit is sent before it is logged',
    coordinator({
      out: (out, { running }) => ({
        send(to, message) {
          out.send(to, message);
          if (message.kind !== 'decide' || message.decision !== 'commit') return;
          for (const name of running.get(message.id)?.participants ?? [])
            out.send(name, { kind: 'commit', id: message.id });
        },
      }),
    }),
  ),
  bug(
    'transaction-4',
    'a participant that restarts after voting yes aborts on its own',
    participant({
      event(event, { transactions }) {
        if (event.kind !== 'start') return event;
        for (const transaction of transactions.values())
          if (transaction.entry.phase === 'prepared') transaction.entry = { ...transaction.entry, phase: 'aborting' };
        return event;
      },
    }),
  ),
  bug(
    'transaction-5',
    'the log forgets a decision before all participants have acknowledged it',
    coordinator({
      after(event, { running, log }, out) {
        if (event.kind !== 'message' || event.message.kind !== 'report') return;
        const { id } = event.message;
        if (running.get(id)?.phase === 'finishing') out.send(log, { kind: 'finish', id });
      },
    }),
  ),
  bug(
    'transaction-6',
    'an abort that arrives before its prepare is acknowledged but not remembered',
    participant({
      event(event, { transactions }, out) {
        if (event.kind !== 'request' || event.request.kind !== 'abort' || transactions.has(event.request.id))
          return event;
        out.reply(event.id, { kind: 'report', id: event.request.id, state: 'aborted', reason: null });
        return undefined;
      },
    }),
  ),
  bug('transaction-12-zombie', 'the log does not fence a coordinator whose transaction was recovered by another', {
    log: {
      ...PARTS.log,
      apply(state, command, at) {
        const open =
          command.kind === 'decide' && command.decision === 'commit' ? state.open.get(command.id) : undefined;
        if (open !== undefined) state.open.set(open.id, { ...open, decision: null });
        return PARTS.log.apply(state, command, at);
      },
    },
  }),
  bug('transaction-write-skew', 'a store group validates only the keys that a transaction writes', {
    store: {
      ...PARTS.store,
      apply(state, request, at) {
        if (request.kind !== 'prepare') return PARTS.store.apply(state, request, at);
        const { reads, writes } = request.payload as StorePart;
        const payload = { reads: reads.filter(([key]) => writes.some(([written]) => written === key)), writes };
        return PARTS.store.apply(state, { ...request, payload }, at);
      },
    },
  }),
  {
    id: 'transaction-one-group',
    what: 'a transaction validates its reads in only one group',
    inject: () => ({
      ...transactionSimulation(PARTS),
      machine: (self) =>
        machineOf((self === LOG ? PARTS.log : self === 'n5' ? withoutValidation : PARTS.store) as never),
    }),
  },
  bug(
    'transaction-early-vote',
    'a no vote counts as the acknowledgement of an abort that has not finished',
    coordinator({
      event: (event) =>
        event.kind === 'message' && event.message.kind === 'voted-no'
          ? { ...event, message: { ...event.message, kind: 'report', state: 'aborted' } }
          : event,
    }),
  ),
];
