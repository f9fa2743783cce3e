/** Counts the money and batons in a snapshot's actor states and unhandled messages. */

import { messagesNotBegun, type SystemSnapshot } from 'troupe/snapshot';
import type { AccountState } from './account.ts';

export interface Counted {
  readonly money: number;
  readonly batons: number;
}

export type Count = (snapshot: SystemSnapshot) => Counted;

export const count: Count = (snapshot) => {
  let { money, batons } = countStates(snapshot);
  for (const { kind, payload } of messagesNotBegun(snapshot)) {
    if (kind === 'receive') money += payload as number;
    if (kind === 'baton') batons++;
  }
  return { money, batons };
};

/** Deliberately wrong: ignores messages in flight. */
export const countStates: Count = ({ actors }) => {
  const accounts = actors.filter(({ definition }) => definition.endsWith('#Account'));
  const states = accounts.map(({ state }) => state as AccountState);
  return {
    money: states.reduce((sum, { balance }) => sum + balance, 0),
    batons: states.filter(({ hasBaton }) => hasBaton).length,
  };
};
