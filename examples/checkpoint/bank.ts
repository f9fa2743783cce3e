/** Opens accounts on every node, and starts their payments. */

import type { Ref, System } from 'troupe';
import { Account, type AccountProtocol } from './account.ts';
import type { Counted } from './count.ts';

const ACCOUNTS = 200;
const BALANCE = 100;
/** The number of other accounts that each account pays. */
const ACQUAINTANCES = 8;
export const TOTAL: Counted = { money: ACCOUNTS * BALANCE, batons: 1 };

export async function open(system: System): Promise<void> {
  const accounts: Ref<AccountProtocol>[] = [];
  for (let number = 0; number < ACCOUNTS; number++) {
    const node = system.nodes[number % system.nodes.length] as string;
    accounts.push(await system.spawn(Account, { balance: BALANCE, hasBaton: number === 0 }, { node }));
  }
  for (const [at, account] of accounts.entries())
    account.tell.meet(
      Array.from(
        { length: ACQUAINTANCES },
        (_, step) => accounts[(at + 1 + 7 * step) % ACCOUNTS] as Ref<AccountProtocol>,
      ),
    );
}
