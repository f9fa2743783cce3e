/** Holds back the tells of an entity's handler until its changes are saved. */

import { AsyncLocalStorage } from 'node:async_hooks';

/** The sends of one handler. */
export class OutputGate {
  readonly sends: (() => void)[] = [];
  /** Cleared when the handler has returned. Work that it left running then sends immediately. */
  isHolding = true;
  readonly defer = (send: () => void): void => void this.sends.push(send);
}

export const gates = new AsyncLocalStorage<OutputGate>();

/** Returns a function that defers a send, if the calling code belongs to a running handler. */
export function currentGate(): ((send: () => void) => void) | undefined {
  const gate = gates.getStore();
  return gate?.isHolding ? gate.defer : undefined;
}
