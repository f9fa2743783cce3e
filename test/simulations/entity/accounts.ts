/** The clients of the accounts, and the properties of reliable messages. */
import type { ProcessProperties } from '@troupe/sim';
import { answerOf, attempt, type World } from './calls.ts';
import { Account, type Credit, type Transfer } from './definitions.ts';
import type { Run } from './run.ts';

const LASTING = ['ann', 'bob'];
/** This account is erased while its messages are in flight. */
const CLOSED = 'closed';
const KEYS = [...LASTING, CLOSED];

export const ACCOUNT_CONDITIONS = [
  'a transfer arrives',
  'a message is set aside',
  'an account is erased',
  'a handler waits in a shared limiter',
  'tells are stored outside the record',
] as const;

/** Performs one random operation on an account. */
export async function useAccount(world: World): Promise<void> {
  const { observed } = world;
  const [key, to] = [world.pick('payer', KEYS), world.pick('payee', KEYS)];
  const operation = world.pick('operation', ['transfer', 'transfer', 'deposit', key === CLOSED ? 'close' : 'transfer']);
  // An erase deletes the messages that are set aside, so the account that is closed rejects none.
  const newCredit = (): Credit => ({
    amount: ++observed.lastId,
    isRejected: to !== CLOSED && world.choose('rejected', 10) === 1,
  });
  if (operation === 'deposit') {
    const credit = newCredit();
    const options = { requestId: `deposit-${credit.amount}` };
    await answerOf(world, `send ${credit.amount} to ${to}`, ({ system }) =>
      system.entity(Account, to).send.credit(credit, options),
    );
    observed.deposited += credit.amount;
    return world.completed();
  }
  if (operation === 'close') {
    const { type } = await attempt(world, 'close', ({ system }) => system.entity(Account, key).ask.close('ann'));
    return void (type === 'ok' && observed.reached.add('an account is erased'));
  }
  const credits = Array.from({ length: 1 + world.choose('credits', 3) }, newCredit);
  const transfer = { to, credits, fails: world.choose('throws', 8) === 1, isLarge: world.choose('large', 40) === 1 };
  if (key !== 'ann' && world.choose('limited', 4) === 1)
    return await transferLimited(world, {
      ann: { to, credits: [newCredit()], fails: false },
      [key]: { ...transfer, fails: world.choose('throws', 2) === 1 },
    });
  const label = `${key} pays ${credits.map(({ amount }) => amount)} to ${to}`;
  const { type } = await attempt(world, label, ({ system }) => system.entity(Account, key).ask.transfer(transfer));
  if (type === 'ok') world.completed();
  if (type === 'ok' && transfer.isLarge) observed.reached.add('tells are stored outside the record');
}

/** Starts a transfer from each of several accounts at the same moment. */
async function transferLimited(world: World, transfers: Readonly<Record<string, Transfer>>): Promise<void> {
  const result = await attempt(world, `${Object.keys(transfers)} pay behind a limiter`, ({ system }) =>
    Promise.all(Object.entries(transfers).map(([key, each]) => system.entity(Account, key).ask.transferLimited(each))),
  );
  if (result.type === 'ok' && result.value.includes(true))
    world.observed.reached.add('a handler waits in a shared limiter');
}

/** Reads the accounts at the end of the run, after it has retried the messages that were set aside. */
export async function readAccounts(world: World): Promise<void> {
  const { observed } = world;
  await answerOf(world, 'retry the messages that were set aside', async ({ system, entities }) => {
    for await (const { key, id, payload } of entities.setAside(Account)) {
      observed.reached.add('a message is set aside');
      observed.setAside.add((payload as Credit).amount);
      await system.entity(Account, key).ask.repair();
      await entities.retry(Account, key, id);
    }
  });
  observed.accounts = await answerOf(world, 'read the accounts', ({ system }) =>
    Promise.all(KEYS.map((key) => system.entity(Account, key).ask.read())),
  );
  const paid = observed.accounts.flatMap((account) => account.paid);
  if (observed.accounts.some(({ received }) => received.some((amount) => paid.includes(amount))))
    observed.reached.add('a transfer arrives');
}

export function conservedTotal({ observed: { accounts, deposited } }: { readonly observed: Run }): true | string {
  const total = accounts.reduce((sum, { balance }) => sum + balance, 0);
  return total === deposited || `${deposited} was paid in, but the accounts hold ${total}: ${JSON.stringify(accounts)}`;
}

export const ACCOUNT_PROPERTIES: ProcessProperties<Run> = {
  'transfers conserve the total': conservedTotal,
  'tells between two entities are applied once and in order': ({ observed: { accounts, setAside } }) => {
    for (const [from, { paid }] of accounts.entries())
      for (const [to, { received }] of accounts.entries()) {
        const applied = received.filter((amount) => paid.includes(amount) && !setAside.has(amount));
        if (`${applied}` !== `${paid.filter((amount) => applied.includes(amount))}`)
          return `${KEYS[from]} paid ${paid}, but ${KEYS[to]} received ${received}`;
      }
    return true;
  },
};
