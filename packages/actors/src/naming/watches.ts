/** The receptionist watches of one incarnation, each with its key and the message kind that it sends. */

import type { Cell } from '../cell.ts';
import type { ActorRef } from '../ref.ts';

export interface Watching {
  readonly key: string;
  readonly kind: number;
}

export class Watches {
  private readonly ends = new Map<Watching, () => void>();

  /**
   * Starts a watch and tracks it until it ends.
   *
   * @param whole cancels the watch, and also unregisters it from the incarnation and its signal
   */
  begin(watching: Watching, begin: () => () => void, whole: () => void): () => void {
    const end = begin();
    this.ends.set(watching, whole);
    return () => {
      this.ends.delete(watching);
      end();
    };
  }

  end(key: string): void {
    for (const [watching, end] of [...this.ends]) if (watching.key === key) end();
  }

  get all(): readonly Watching[] {
    return [...this.ends.keys()];
  }
}

/**
 * Sends an actor each list of registered actors. If its mailbox is full and the rule is `block`, the newest list is
 * sent when there is capacity, so the actor is never left with a stale list.
 */
export function tellNewest(
  cell: Cell,
  kind: number,
  watch: (tell: (refs: readonly ActorRef[]) => void) => () => void,
): () => void {
  const { kernel, mailbox } = cell;
  let isOver = false;
  let newest: readonly ActorRef[] | undefined;
  const tell = (refs: readonly ActorRef[]): void => {
    const isWaiting = newest !== undefined;
    newest = refs;
    if (!isWaiting) tellInTime();
  };
  const tellInTime = (): void => {
    if (isOver || newest === undefined) return;
    if (mailbox.rules[kind] === 'block' && cell.isFull) return void kernel.admission.roomHere(cell).then(tellInTime);
    const refs = newest;
    newest = undefined;
    kernel.tellUnattended(cell, kind, [...refs]);
  };
  const end = watch(tell);
  return () => {
    isOver = true;
    end();
  };
}
