/**
 * Two-phase commit between two replicated accounts. The decisions are replicated too, so a crashed coordinator blocks
 * nothing: a transaction that has waited too long for a lock completes the holder's transaction. For brevity,
 * decisions are never deleted.
 *
 * @paper Gray and Lamport: Consensus on transaction commit (2006)
 */
import { Refusal } from 'troupe';
import { defineProtocol, type PartCalls, type ProtocolContext, protocol, replicated } from 'troupe/compose';

type Change = { id: string; by: number };
export type Decision = { id: string; commits: boolean };

const POLLS_BEFORE_RECOVERY = 8;

const account = replicated({
  init: () => ({ balance: 100, prepared: null as Change | null }),
  on: {
    prepare(state, change: Change) {
      if (state.balance + change.by >= 0) state.prepared ??= change;
      return { holder: state.prepared?.id, balance: state.balance + change.by };
    },
    finish(state, { id, commits }: Decision) {
      if (state.prepared?.id !== id) return;
      if (commits) state.balance += state.prepared.by;
      state.prepared = null;
    },
  },
});

export const decisions = replicated({
  init: () => new Map<string, boolean>(),
  // The first decision for a transaction is final.
  on: { decide: (all, { id, commits }: Decision) => all.set(id, all.get(id) ?? commits).get(id) === true },
});

const uses = { east: account, west: account, decisions };
type Context = ProtocolContext<unknown> & PartCalls<typeof uses>;

function* complete({ east, west, decisions }: Context, proposal: Decision) {
  const commits = yield* decisions.decide(proposal);
  for (const participant of [west, east]) yield* participant.finish({ ...proposal, commits });
  return commits;
}

/** Returns the balance after the change, or null if the participant votes no. */
function* prepare(context: Context, name: 'east' | 'west', change: Change) {
  for (const holders: string[] = []; ; yield* context.sleep(10)) {
    const { holder, balance } = yield* context[name].prepare(change);
    if (holder === undefined) return null;
    if (holder === change.id) return balance;
    if (holder === holders.at(-POLLS_BEFORE_RECOVERY)) yield* complete(context, { id: holder, commits: false });
    holders.push(holder);
  }
}

/** Moves money from east to west. Every transaction locks in that order, so there is no deadlock. */
function* transfer(context: Context, amount: number) {
  for (let attempt = 0; ; attempt++) {
    const id = `${context.id}/${attempt}`;
    const east = yield* prepare(context, 'east', { id, by: -amount });
    const west = east === null ? null : yield* prepare(context, 'west', { id, by: amount });
    if (yield* complete(context, { id, commits: west !== null })) return { east, west };
    if (west === null) throw new Refusal('Insufficient funds.');
  }
}

export const twoPhase = protocol({ name: 'two-phase', uses, on: { transfer } });
export const TwoPhase = defineProtocol(import.meta, 'TwoPhase', twoPhase);
