/** The entities of the simulation, and the actor that receives the tells of journals. */

import { type Definition, defineActor, defineResource, type Ref } from '@troupe/actors';
import { defineEntity, type EntityContext, type EntityDefinition } from '@troupe/entity';
import { MESSAGE_BYTES_MAX } from '../../../packages/applications/entity/src/delivery/outgoing.ts';

export const HANDLER_FAILED = 'The handler failed on request.';
/** Short enough that entities are passivated between calls. */
const IDLE = 80;

export interface Append {
  readonly id: string;
  /** How long the handler awaits after its changes and its tell, in ticks. */
  readonly sleep: number;
  /** Whether the handler throws in the end. */
  readonly fails: boolean;
  /** The delay of a reminder to set, in ticks, or 0 for none. */
  readonly remind: number;
}

export type WitnessRef = Ref<{ report(id: string): undefined; take(): string[] }>;

/** The most ids that a journal keeps. An append deletes the oldest beyond that. */
export const IDS_KEPT = 4;

/** Keeps its latest ids in its collection, and their number in its state. */
export const Journal: EntityDefinition<{
  /** Replies with the ids. */
  append(append: Append & { readonly witness: WitnessRef }): Promise<string[]>;
  peek(): Promise<string[]>;
  read(): Promise<{ ids: string[]; appended: string[]; reminded: string[] }>;
  erase(): void;
  ring(id: string): void;
}> = defineEntity(import.meta, 'Journal', {
  init: () => ({ appended: [] as string[], reminded: [] as string[] }),
  idle: IDLE,
  readOnly: ['peek'],
  on: {
    async append({ appended }, { id, witness, sleep, fails, remind }: Append & { witness: WitnessRef }, ctx) {
      const count = appended.push(id);
      ctx.items.put(itemKey(count), id);
      if (count > IDS_KEPT) ctx.items.delete(itemKey(count - IDS_KEPT));
      ctx.tell(witness).report(id);
      if (remind > 0) ctx.remind('ring', remind, { name: id, payload: id });
      if (sleep > 0) await ctx.sleep(sleep);
      if (fails) throw new Error(HANDLER_FAILED);
      return await idsOf(ctx);
    },
    peek: (_state, _none: undefined, ctx) => idsOf(ctx),
    read: async (state, _none: undefined, ctx) => ({ ...state, ids: await idsOf(ctx) }),
    erase: (_state, _none: undefined, ctx) => ctx.erase(),
    ring: (state, id: string) => void state.reminded.push(id),
  },
});

const itemKey = (count: number): string => `${count}`.padStart(4, '0');

async function idsOf({ items }: Pick<EntityContext, 'items'>): Promise<string[]> {
  return (await items.range<string>({ reverse: true })).map(([, id]) => id).reverse();
}

export const Witness: Definition<[], { ids: string[] }, { report(id: string): undefined; take(): string[] }> =
  defineActor(import.meta, 'Witness', {
    init: () => ({ ids: [] as string[] }),
    on: { report: (state, id: string) => void state.ids.push(id), take: (state) => state.ids.splice(0) },
  });

export interface Credit {
  /** Every payment has another amount, which also identifies it. */
  readonly amount: number;
  /** Whether the receiver throws until it has been repaired. */
  readonly isRejected: boolean;
  readonly padding?: Uint8Array;
}

export interface Transfer {
  readonly to: string;
  /** Each is a separate tell. */
  readonly credits: readonly Credit[];
  /** Whether the handler throws after its tells. */
  readonly fails: boolean;
  /** Whether the tells are too large for the record. */
  readonly isLarge?: boolean;
}

export interface AccountState {
  balance: number;
  /** The amounts in the order in which the account sent and received them. */
  readonly paid: number[];
  readonly received: number[];
  isRepaired: boolean;
}

/** The tasks of a limiter that the handlers of a node share. */
const limiter = defineResource('limiter', { scope: 'node', open: (): (() => void)[] => [], close: () => {} });

/** Runs one task at a time. Each task starts the next, and thereby passes on its async context. */
function limited(ctx: Pick<EntityContext, 'resource'>, task: () => Promise<void>): Promise<void> {
  const tasks = ctx.resource(limiter);
  const next = (): void => {
    tasks.shift();
    tasks[0]?.();
  };
  return new Promise((resolve, reject) => {
    if (tasks.push(() => void task().then(resolve, reject).then(next)) === 1) tasks[0]?.();
  });
}

function pay(state: AccountState, { to, credits, fails, isLarge }: Transfer, ctx: Pick<EntityContext, 'tell'>): void {
  for (const [index, credit] of credits.entries()) {
    state.balance -= credit.amount;
    state.paid.push(credit.amount);
    ctx
      .tell(Account, to)
      .credit(isLarge && index === 0 ? { ...credit, padding: new Uint8Array(MESSAGE_BYTES_MAX) } : credit);
  }
  if (fails) throw new Error(HANDLER_FAILED);
}

/** Pays other accounts with tells. Its balance may be negative. */
export const Account: EntityDefinition<{
  transfer(transfer: Transfer): void;
  /** Transfers behind the limiter, and replies whether it had to wait there. */
  transferLimited(transfer: Transfer): Promise<boolean>;
  /** Pays the whole balance to another account, and erases this one. */
  close(to: string): void;
  settle(amount: number): void;
  credit(credit: Credit): void;
  repair(): void;
  read(): AccountState;
}> = defineEntity(import.meta, 'Account', {
  init: (): AccountState => ({ balance: 0, paid: [], received: [], isRepaired: false }),
  idle: IDLE,
  on: {
    transfer: pay,
    async transferLimited(state, transfer: Transfer, ctx) {
      const waits = ctx.resource(limiter).length > 0;
      await limited(ctx, () => ctx.sleep(20).then(() => pay(state, transfer, ctx)));
      return waits;
    },
    close(state, to: string, ctx) {
      ctx.tell(Account, to).settle(state.balance);
      ctx.erase();
    },
    settle: (state, amount: number) => void (state.balance += amount),
    credit(state, { amount, isRejected }: Credit) {
      state.balance += amount;
      state.received.push(amount);
      if (isRejected && !state.isRepaired) throw new Error(HANDLER_FAILED);
    },
    repair: (state) => void (state.isRepaired = true),
    read: (state) => state,
  },
});

/** Counts its items in its state. A save over a lost commit would make the two differ. */
export const Tally: EntityDefinition<{ add(): number; read(): Promise<{ count: number; items: number }> }> =
  defineEntity(import.meta, 'Tally', {
    init: () => ({ count: 0 }),
    on: {
      add(state, _none: undefined, ctx) {
        ctx.items.put(itemKey(++state.count), '');
        return state.count;
      },
      read: async ({ count }, _none: undefined, ctx) => ({ count, items: (await ctx.items.range()).length }),
    },
  });
