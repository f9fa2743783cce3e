/**
 * Every entry ever seen in a log, by index and term. Log matching holds if each index and term has one entry and one
 * preceding term.
 *
 * @paper Raft, figure 3
 */
import { fingerprint } from '@troupe/protocol';
import type { NodeView } from '@troupe/sim';
import type { Entry, Raft } from '../index.ts';

export class EntryRegister {
  /** By index, then term. */
  readonly #entries: Map<number, { readonly entry: Entry; readonly previousTerm: number }>[] = [];

  /** Records an entry of a member. Returns a description if it conflicts with an earlier record. */
  objectionTo({ id, state }: NodeView<Raft>, index: number, entry: Entry, previousTerm: number): string | undefined {
    const { term } = entry;
    const isEmpty = entry.kind === 'command' && entry.data === null;
    if (isEmpty && !state.volatile.isBlind) return `${id} has a machine, and no command for it at ${index}`;
    const terms = (this.#entries[index] ??= new Map());
    const known = terms.get(term);
    if (known === undefined || (known.entry.data === null && !isEmpty)) terms.set(term, { entry, previousTerm });
    if (known === undefined) return undefined;
    if (known.previousTerm !== previousTerm)
      return `${id} has term ${previousTerm} before entry ${index} of term ${term}, another ${known.previousTerm}`;
    if (known.entry === entry || isSame(known.entry, entry)) return undefined;
    return `${id} has an entry ${index} of term ${term} that differs from another's`;
  }
}

function isSame(one: Entry, other: Entry): boolean {
  if (one.kind !== other.kind) return false;
  // A witness keeps no commands.
  if (one.kind === 'command' && (one.data === null || other.data === null)) return true;
  return one.time === other.time && fingerprint(one.data) === fingerprint(other.data);
}
