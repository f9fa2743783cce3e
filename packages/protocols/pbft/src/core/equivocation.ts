/** Detects a primary that signs two batches for one sequence number, and keeps the proof. */
import type { Verifier } from './cryptography.ts';
import { pbftError } from './errors.ts';
import { openSigned } from './frames.ts';
import { type GroupOptions, primaryOf } from './options.ts';
import { broadcast, persist, type Replica } from './replica.ts';
import type { EquivocationProof } from './shape.ts';
import { askForView } from './status.ts';

/**
 * Verifies an equivocation proof with public keys alone.
 *
 * @param group the name and the replicas of the group that produced the proof
 * @throws TROUPE_PBFT_PROOF_INVALID unless the proof's frames show exactly what its other fields claim
 * @example
 * verifyEquivocation(proof, { group: 'ledger', nodes }, verifier);
 * console.log(`${proof.replica} is faulty`);
 */
export function verifyEquivocation(proof: EquivocationProof, group: GroupOptions, verifier: Verifier): void {
  const { replica, view, sequence, first, second } = proof ?? {};
  const shown = proofFrom(first, second, group, verifier);
  if (shown !== undefined && shown.replica === replica && shown.view === view && shown.sequence === sequence) return;
  throw pbftError(
    'TROUPE_PBFT_PROOF_INVALID',
    `The proof does not show two pre-prepares signed by ${replica} for sequence number ${sequence} in view ${view} of group '${group.group}'. Check the group and its public keys.`,
    { replica, view, sequence },
  );
}

function proofFrom(
  first: Uint8Array,
  second: Uint8Array,
  group: GroupOptions,
  verifier: Verifier,
): EquivocationProof | undefined {
  const [a, b] = [first, second].map((frame) => openSigned('pre-prepare', frame, group, verifier));
  if (a === undefined || b === undefined) return undefined;
  const { view, sequence, digest } = a.message;
  const replica = primaryOf(group, view);
  const isConflict = b.message.view === view && b.message.sequence === sequence && b.message.digest !== digest;
  return isConflict && a.sender === replica && b.sender === replica
    ? { replica, view, sequence, first, second }
    : undefined;
}

/** Handles two PRE-PREPARE frames that conflict, or that a peer claims to conflict. */
export function onConflict(replica: Replica, first: Uint8Array, second: Uint8Array): void {
  const { settings, durable, cryptography, out, ignore } = replica;
  const proof = proofFrom(first, second, settings, cryptography);
  if (proof === undefined) return ignore('invalid proof');
  const isNew = !durable.proofs.has(proof.replica);
  const deposes = proof.view === durable.view && durable.wantedView === durable.view;
  if (!isNew && !deposes) return ignore('duplicate proof');
  if (isNew) {
    persist(replica, { kind: 'proof', proof });
    out.indicate({ kind: 'equivocation-detected', proof });
  }
  broadcast(replica, { kind: 'equivocation', first, second });
  if (deposes) askForView(replica, durable.view + 1);
}
