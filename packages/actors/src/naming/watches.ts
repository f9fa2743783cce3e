/** What one incarnation of an actor watches: the keys under which others offer themselves, and the kinds that it is told. */

import type { Cell } from '../cell.ts';
import type { ActorRef } from '../ref.ts';

export interface Watching {
  readonly key: string;
  readonly kind: number;
}

export class Watches {
  private readonly ends = new Map<Watching, () => void>();

  /** While it lasts, it is one of them. @param whole ends it by its key, and has the incarnation and a signal forget it */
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
 * Tells an actor who offers. A mailbox that is full by the rule `block` gets the newest list once it has room: else the actor
 * might take for ever for true what it was told last.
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
