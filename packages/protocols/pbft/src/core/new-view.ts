/**
 * Computes the O set: the batches that a new view must keep. The primary and every backup run the same computation.
 *
 * PREPAREs carry MACs, so they prove nothing to a third party. A VIEW-CHANGE therefore only claims what its sender
 * prepared (the P set) and pre-prepared (the Q set), and the decision tolerates f false claims.
 *
 * @paper Castro's thesis §3.2.4
 */
import { type Certificate, GENESIS } from './durable.ts';
import { type MessageOf, NULL_DIGEST, type SetEntry } from './messages.ts';
import type { PbftSettings } from './options.ts';
import { INTERVAL_MAX } from './state.ts';

/** @internal A VIEW-CHANGE whose signature has been verified. */
export interface ViewChange {
  readonly message: MessageOf<'view-change'>;
  readonly stable: Certificate;
  readonly frame: Uint8Array;
}

/** The size limit of a VIEW-CHANGE frame. It has room for dozens of Q entries per sequence number of `logWindow`. */
export function viewChangeBytesMax({ nodes, logWindow }: PbftSettings): number {
  return 1_024 * (nodes.length + 1) + 2_048 * logWindow + 256 * INTERVAL_MAX.value;
}

/** Checks that the P and Q sets lie between the sender's watermarks and in earlier views. */
export function hasValidSets({ message, stable }: ViewChange, window: number): boolean {
  const isValid = ([sequence, , view]: SetEntry): boolean =>
    sequence > stable.sequence && sequence <= stable.sequence + window && view < message.view;
  const { prepared, prePrepared } = message;
  return (
    prepared.every(isValid) &&
    prePrepared.every(isValid) &&
    new Set(prepared.map(([sequence]) => sequence)).size === prepared.length
  );
}

export function highestStable(viewChanges: readonly ViewChange[]): Certificate {
  return viewChanges.reduce((highest, { stable }) => (stable.sequence > highest.sequence ? stable : highest), GENESIS);
}

/**
 * Returns one digest per sequence number after the highest stable checkpoint, or undefined if the decision needs more
 * VIEW-CHANGE messages. Those of all correct replicas are always enough.
 */
export function computeOSet(viewChanges: readonly ViewChange[], faults: number, quorum: number): string[] | undefined {
  if (viewChanges.length < quorum) return undefined;
  const low = highestStable(viewChanges).sequence;
  const pSets = viewChanges.map(({ message }) => new Map(message.prepared.map((entry) => [entry[0], entry])));
  const qSets = viewChanges.map(
    ({ message }) => new Map(message.prePrepared.map(([sequence, digest, view]) => [`${sequence} ${digest}`, view])),
  );
  let high = low;
  for (const pSet of pSets) for (const sequence of pSet.keys()) high = Math.max(high, sequence);
  const digests: string[] = [];
  let needed = 0;
  for (let sequence = low + 1; sequence <= high; sequence++) {
    const entries = pSets.map((pSet) => pSet.get(sequence));
    const chosen = entries.find((entry) => {
      if (entry === undefined) return false;
      const [, digest, view] = entry;
      // A1: a quorum prepared nothing that contradicts the entry. A2: a correct replica pre-prepared it.
      const consistent = entries.filter(
        (other) => other === undefined || other[2] < view || (other[2] === view && other[1] === digest),
      );
      const witnesses = qSets.filter((qSet) => (qSet.get(`${sequence} ${digest}`) ?? -1) >= view);
      return consistent.length >= quorum && witnesses.length > faults;
    });
    // B: a quorum prepared nothing, so nothing committed and a null request may fill the gap.
    if (chosen === undefined && entries.filter((entry) => entry === undefined).length < quorum) return undefined;
    digests.push(chosen?.[1] ?? NULL_DIGEST);
    if (chosen !== undefined) needed = digests.length;
  }
  return digests.slice(0, needed);
}
