/**
 * Nodes that transfer money, whose total must stay constant. Balances are written to disk before money is sent, so a
 * payment may be waiting for a write. A node can also pay itself, or set money aside until a timer fires. A snapshot
 * must account for all of these.
 */
import { type Core, type NodeId, type Shape, sortedIds, type Ticks } from '@troupe/protocol';

export const INITIAL = 100;

export interface TransferOptions {
  readonly self: NodeId;
  readonly nodes: readonly NodeId[];
  /** The nodes that this node pays. */
  readonly payees: readonly NodeId[];
  /** The maximum time between payments. With 0, the node pays only on request. */
  readonly payTicks: Ticks;
  /** The initial balance. Default: `INITIAL`. */
  readonly balance?: number;
  /** The maximum amount of one payment. Default: 10. */
  readonly amountMax?: number;
}

export interface TransferState {
  readonly payees: readonly NodeId[];
  readonly payTicks: Ticks;
  readonly amountMax: number;
  account: Account;
  /** Money set aside until the `rest` timer fires. */
  resting: number;
}

export interface Account {
  balance: number;
  /** The total amounts sent to and received from each node. */
  readonly sent: Map<NodeId, number>;
  readonly received: Map<NodeId, number>;
}

export type Transfers = Shape<{
  Options: TransferOptions;
  State: TransferState;
  Durable: Account;
  Message: { readonly kind: 'money'; readonly amount: number };
  Timer: 'pay' | 'rest';
  Request: { readonly kind: 'pay'; readonly payee: NodeId };
  Token: 'account';
  Record: { readonly balance: number; readonly node: NodeId; readonly sent: number; readonly received: number };
}>;

const newAccount = (balance: number): Account => ({ balance, sent: new Map(), received: new Map() });

export const transfers: Core<Transfers> = {
  name: 'transfers',
  init: ({ payees, payTicks, balance = INITIAL, amountMax = 10 }, durable) => ({
    payees: sortedIds(payees),
    payTicks,
    amountMax,
    account: durable ?? newAccount(balance),
    resting: 0,
  }),
  fold: (account = newAccount(0), { balance, node, sent, received }) => {
    account.balance = balance;
    account.sent.set(node, sent);
    account.received.set(node, received);
    return account;
  },
  step(state, event, out) {
    const { account } = state;
    const write = (node: NodeId): void => {
      const [sent, received] = [account.sent.get(node) ?? 0, account.received.get(node) ?? 0];
      out.persist('account', { balance: account.balance, node, sent, received });
    };
    const schedule = (): void => {
      if (state.payTicks > 0) out.setTimer('pay', (1 + out.choose('pay after', state.payTicks)) as Ticks);
    };
    const pay = (payee: NodeId, amount: number): void => {
      account.balance -= amount;
      add(account.sent, payee, amount);
      write(payee);
      out.send(payee, { kind: 'money', amount }, 'account');
    };
    switch (event.kind) {
      case 'start':
        schedule();
        break;
      case 'message': {
        const { amount } = event.message;
        if (!Number.isSafeInteger(amount) || amount < 1) return out.ignore('no money');
        account.balance += amount;
        add(account.received, event.from, amount);
        write(event.from);
        break;
      }
      case 'timeout':
        if (event.timer === 'rest') {
          account.balance += state.resting;
          state.resting = 0;
          break;
        }
        schedule();
        payAnyone();
        break;
      case 'request':
        pay(event.request.payee, 1);
        break;
      case 'persisted':
      case 'persist-failed':
        break;
    }

    function payAnyone(): void {
      const amount = 1 + out.choose('amount', state.amountMax);
      const payee = state.payees[out.choose('payee', state.payees.length + 1)];
      if (account.balance < amount) return;
      if (payee !== undefined) pay(payee, amount);
      else if (state.resting === 0) {
        account.balance -= amount;
        state.resting = amount;
        out.setTimer('rest', (1 + out.choose('rest', 20)) as Ticks);
      }
    }
  },
};

function add(amounts: Map<NodeId, number>, node: NodeId, amount: number): void {
  amounts.set(node, (amounts.get(node) ?? 0) + amount);
}
