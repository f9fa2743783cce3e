/** `ref.tell` under the earlier defaults, which infer its handler, and send it unsaved if it cannot be stored. */

import { actorError } from '@troupe/actors';
import type { BareKernel, EntityAddress } from '@troupe/actors/host';
import { Defaults } from '@troupe/actors/internal';
import { isTroupeError } from '@troupe/protocol';
import { Caller } from '@troupe/service-kit/internal';
import { ATTACHED_MAX } from '../outgoing.ts';
import { callerGate, callerOf, OutputGate, ownerGate } from '../output-gate.ts';
import { post, tellUnsaved, usesOutbox } from '../tells.ts';

/** The warnings that each node has logged. */
const warned = new WeakMap<BareKernel, Set<string>>();

/** Whether such a tell throws. `entity.start` only warns, because released programs send them. */
const isStrict = ({ activation: { surroundings } }: OutputGate): boolean => surroundings.kind === 'durable';

export function guessedTell(target: EntityAddress, kind: string, payload: unknown): void {
  const gate = gateOfTell(target, kind);
  if (gate === undefined) {
    // The step of a saga has no gate.
    if (callerOf(undefined, target.owner)?.admitsTell() !== false) tellUnsaved(gate, target, kind, payload);
    return;
  }
  const isOwn = gate === ownerGate(target.owner);
  if (gate.handler !== undefined && !(isOwn && gate === Caller.ambient)) warnOfDefault(gate);
  if (isOwn && (gate.hasFailed || gate.isAbandoned) && gate.legacy?.node.rule === 'inferred') return dropTell(gate);
  if (!usesOutbox(gate, target)) return tellUnsaved(gate, target, kind, payload);
  const err = post(gate, target, kind, payload, ATTACHED_MAX.payloadBytes);
  if (err === undefined) return;
  if (isTroupeError(err, 'TROUPE_ENTITY_TOO_LARGE') && isStrict(gate)) throw err;
  tellUnsaved(gate, target, kind, payload);
  const to = `${target.definition.name}.${kind}`;
  warnOnce(gate, { to, err }, 'a tell between entities cannot be stored, so a crash or a stop can lose it');
  warnOfDefault(gate);
}

function warnOfDefault({ activation: { kernel, type } }: OutputGate): void {
  kernel.use(Defaults).warn('tellOwner', { entity: type.name });
}

/**
 * Drops a tell through a ref of a handler that has failed or was abandoned.
 *
 * @throws TROUPE_REVOKED if the tell may come from a running handler, which must not commit without it
 */
function dropTell(gate: OutputGate): void {
  if (!gate.legacy?.mayHaveCachedRef || !Caller.of()?.isRunning) return gate.onDropped();
  const message = `Cannot tell through this ref: it belongs to a handler of ${gate.label} that has failed or was abandoned. Use ctx.tell, or defaults: '0.2' for a program that was written for Troupe 0.2.`;
  throw actorError('TROUPE_REVOKED', message, { handler: gate.label });
}

/**
 * Returns the gate of a tell. If there is evidence that a handler took another's ref from a cache, `entity.start` gives
 * the tell to the borrower, as release 0.2 does. Without evidence, the handlers probably share a limiter or an emitter.
 *
 * @throws TROUPE_REVOKED under `troupe/durable`, if the ref is probably cached
 */
function gateOfTell(ref: EntityAddress, kind: string): OutputGate | undefined {
  const gate = callerGate(undefined, ref.owner);
  const borrower = Caller.ambient;
  ownerGate(ref.owner)?.legacy?.onTell(ref, borrower);
  if (!(borrower instanceof OutputGate) || !gate?.legacy?.mayLendTo(borrower)) return gate;
  const isCached = gate.legacy.hasCached(ref, borrower);
  if (!isCached && !gate.isHolding) return gate;
  const to = `${ref.definition.name}.${kind}`;
  if (isStrict(gate) && (isCached || borrower.handler === gate.handler)) {
    const handler = gate.label;
    const message = `Cannot tell ${to}: the ref belongs to a handler of ${handler}, and another handler seems to share it. Use ctx.tell.`;
    throw actorError('TROUPE_REVOKED', message, { handler });
  }
  warnOnce(
    gate,
    { to },
    "handlers seem to share a ref, so a tell can commit with the wrong handler; use ctx.tell, or defaults: '0.2' for a program that was written for Troupe 0.2",
  );
  return isCached ? borrower : gate;
}

function warnOnce({ activation }: OutputGate, fields: { to: string; err?: unknown }, text: string): void {
  const known = warned.get(activation.kernel) ?? new Set();
  const key = `${fields.to} ${text}`;
  if (known.has(key)) return;
  warned.set(activation.kernel, known.add(key));
  activation.log.warn(fields, text);
}
