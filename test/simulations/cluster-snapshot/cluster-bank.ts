/** A bank without a central ledger. Money travels in tells and in replies, so both lanes of a link carry some. */
import {
  type Context,
  type Definition,
  defineActor,
  messagesNotBegun,
  type Ref,
  type SystemSnapshot,
} from '@troupe/actors';

/** The money with which each account opens. */
export const OPENING = 1_000;

interface Transfer {
  readonly id: string;
  readonly from: string;
  readonly amount: number;
}

interface Round {
  readonly others: readonly AccountRef[];
  readonly count: number;
}

interface AccountProtocol {
  pay(round: Round): void;
  collect(round: Round): void;
  deposit(transfer: Transfer): void;
  withdraw(): Transfer;
}

export type AccountRef = Ref<AccountProtocol>;

interface AccountState {
  readonly name: string;
  balance: number;
  readonly sent: Transfer[];
  readonly received: Transfer[];
}

function withdraw(state: AccountState): Transfer {
  const transfer = { id: `${state.name}/${state.sent.length}`, from: state.name, amount: 1 + state.sent.length };
  state.balance -= transfer.amount;
  state.sent.push(transfer);
  return transfer;
}

function deposit(state: AccountState, transfer: Transfer): void {
  state.balance += transfer.amount;
  state.received.push(transfer);
}

/** Schedules the rest of a round, and returns the account to deal with now. */
function nextOf({ others, count }: Round, kind: 'pay' | 'collect', ctx: Context): AccountRef | undefined {
  if (count > 1) ctx.after(1 + ctx.choose('pause', 4), kind as never, { others, count: count - 1 } as never);
  return others[count % others.length];
}

/** An account's argument is a name that no other account has ever had. It may be overdrawn. */
export const Account: Definition<[string], AccountState, AccountProtocol> = defineActor(import.meta, 'Account', {
  init: (name: string): AccountState => ({ name, balance: OPENING, sent: [], received: [] }),
  on: {
    pay: (state, round: Round, ctx) => void nextOf(round, 'pay', ctx)?.tell.deposit(withdraw(state)),
    async collect(state, round: Round, ctx) {
      const transfer = await nextOf(round, 'collect', ctx)
        ?.ask.withdraw()
        .catch(() => undefined);
      if (transfer !== undefined) deposit(state, transfer);
    },
    deposit,
    withdraw,
  },
  resume(state, { asks }) {
    for (const { progress, answer } of asks) if (progress === 'answered') deposit(state, answer as Transfer);
  },
}) as never;

/** The money in a snapshot. */
export interface Audit {
  readonly accounts: readonly AccountState[];
  readonly deposits: readonly Transfer[];
  readonly replies: readonly Transfer[];
}

export function auditOf(snapshot: SystemSnapshot): Audit {
  const inFlight = snapshot.channels.flatMap(({ messages }) => messages);
  return {
    accounts: snapshot.actors.map(({ state }) => state as AccountState),
    deposits: [...messagesNotBegun(snapshot)].flatMap(({ kind, payload }) =>
      kind === 'deposit' ? (payload as Transfer) : [],
    ),
    replies: inFlight.flatMap((message) => (message.type === 'answer' ? (message.value as Transfer) : [])),
  };
}

const sum = (transfers: readonly Transfer[]): number => transfers.reduce((total, { amount }) => total + amount, 0);

export const totalOf = ({ accounts, deposits, replies }: Audit): number =>
  accounts.reduce((total, { balance }) => total + balance, sum(deposits) + sum(replies));

/**
 * Returns the total that a snapshot must have after faults. Money is gone if its message was lost, which means that no
 * snapshot of the run shows it at one of these accounts. Money has been gained if it came from an account that is gone.
 */
export function expectedTotal({ accounts, deposits, replies }: Audit, all: readonly Audit[]): number {
  const names = new Set(accounts.map(({ name }) => name));
  const held = [...accounts.flatMap(({ received }) => received), ...deposits, ...replies];
  const ever = all
    .flatMap((audit) => audit.accounts)
    .flatMap(({ name, received }) => (names.has(name) ? received : []));
  const arrived = new Set([...held, ...ever].map(({ id }) => id));
  const lost = accounts.flatMap(({ sent }) => sent).filter(({ id }) => !arrived.has(id));
  return OPENING * accounts.length - sum(lost) + sum(held.filter(({ from }) => !names.has(from)));
}
