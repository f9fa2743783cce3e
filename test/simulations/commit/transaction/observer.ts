/** Follows every transaction through the log, the participants and the replies to clients. */
import type { Transaction } from '@troupe/check';
import type { Decision, DecisionResult, ParticipantReply, RunReply, TransactionId } from '@troupe/commit';
import type { AnyShape, NodeId } from '@troupe/protocol';
import type { Observer } from '@troupe/sim';
import type { HookEvent } from './nodes.ts';

/** The facts about a run that the properties of the transaction simulations need. */
export interface TransactionsObserved {
  /** The first outcome that any node acted on or reported. */
  readonly outcomes: Map<TransactionId, Decision>;
  /** The state of each resource that was asked to prepare, by node and transaction. */
  readonly resources: Map<string, 'preparing' | 'prepared' | 'resolved'>;
  /** The participants of each transaction. */
  readonly participants: Map<TransactionId, readonly NodeId[]>;
  /** The transactions that are open in the log. */
  readonly open: Set<TransactionId>;
  /** The first violation of each property. */
  readonly broken: Map<'atomicity' | 'validity' | 'prepare is called at most once', string>;
  readonly reached: Set<string>;
  history: readonly Transaction[] | undefined;
}

export const observer: Observer<AnyShape, TransactionsObserved> = {
  init: () => ({
    outcomes: new Map(),
    resources: new Map(),
    participants: new Map(),
    open: new Set(),
    broken: new Map(),
    reached: new Set(),
    history: undefined,
  }),
  on(observed, occurrence) {
    const { node } = occurrence;
    if (occurrence.kind === 'request') observed.history ??= occurrence.request.history;
    else if (occurrence.kind === 'applied') onApplied(observed, node, occurrence.command, occurrence.result);
    else if (occurrence.kind === 'indication') {
      if ('hook' in occurrence.indication) onHook(observed, node, occurrence.indication);
      else observed.reached.add(occurrence.indication.kind);
    } else if (occurrence.kind === 'reply' && 'outcome' in occurrence.reply) {
      const { id, outcome, cause } = occurrence.reply as RunReply;
      observed.reached.add(cause === null ? outcome : `abort by ${cause.kind}`);
      if (id !== null && outcome !== 'unknown') onOutcome(observed, node, id, outcome);
    }
  },
};

function onApplied(
  observed: TransactionsObserved,
  node: NodeId,
  command: { readonly kind: string; readonly id: TransactionId; readonly participants: readonly NodeId[] },
  result: DecisionResult | ParticipantReply,
): void {
  if (result.kind === 'begun' && result.id !== null) {
    observed.participants.set(result.id, command.participants);
    observed.open.add(result.id);
  } else if (result.kind === 'finished') observed.open.delete(command.id);
  else if (result.kind === 'decided' && result.decision !== null) onOutcome(observed, node, result.id, result.decision);
  else if (result.kind === 'report') {
    const { id, state } = result;
    if (state === 'forgotten') return void observed.reached.add('forgotten');
    if (state !== 'prepared') onOutcome(observed, node, id, state === 'committed' ? 'commit' : 'abort');
    observed.resources.set(`${node} ${id}`, state === 'prepared' ? 'prepared' : 'resolved');
  }
}

function onHook(observed: TransactionsObserved, node: NodeId, { kind, hook, id }: HookEvent): void {
  const { resources, broken } = observed;
  const key = `${node} ${id}`;
  if (hook !== 'prepare') {
    onOutcome(observed, node, id, hook);
    if (kind === 'succeeded') resources.set(key, 'resolved');
  } else if (kind === 'succeeded') resources.set(key, 'prepared');
  else if (resources.has(key)) broken.set('prepare is called at most once', `${node} prepared transaction ${id} again`);
  else resources.set(key, 'preparing');
}

function onOutcome(observed: TransactionsObserved, node: NodeId, id: TransactionId, decision: Decision): void {
  const { outcomes, resources, participants, broken } = observed;
  const first = outcomes.get(id);
  if (first === undefined) outcomes.set(id, decision);
  else if (first !== decision)
    broken.set('atomicity', `${node} took transaction ${id} to ${decision} after its ${first}`);
  if (first !== undefined || decision === 'abort') return;
  const unprepared = participants.get(id)?.find((name) => resources.get(`${name} ${id}`) !== 'prepared');
  if (unprepared !== undefined)
    broken.set('validity', `transaction ${id} committed although ${unprepared} was not prepared`);
}
