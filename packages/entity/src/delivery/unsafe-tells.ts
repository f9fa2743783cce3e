/** Reports the tells that may not commit together with their handler's changes. */

import { actorError } from '@troupe/actors';
import type { BareKernel, EntityAddress } from '@troupe/actors/host';
import { clusterSupports } from '@troupe/actors/internal';
import { nameOf } from '../errors.ts';
import { RULES } from '../rules.ts';
import { callerGate, OutputGate, ownerGate } from './output-gate.ts';

/** The warnings that each node has logged. */
const warned = new WeakMap<BareKernel, Set<string>>();

/** Whether such a tell throws. `entity.start` only warns, because released programs send them. */
export const isStrict = ({ activation: { surroundings, kernel } }: OutputGate): boolean =>
  surroundings.kind === 'durable' && clusterSupports(kernel, '0.3');

export function warnOfUnstored(gate: OutputGate, to: string, err: unknown): void {
  warnOnce(gate, { to, err }, 'a tell between entities cannot be stored, so a crash or a stop can lose it');
}

/**
 * Returns the gate of a tell. If there is evidence that a handler took another's ref from a cache, `entity.start` gives
 * the tell to the borrower, as release 0.2 does. Without evidence, the handlers probably share a limiter or an emitter.
 *
 * @throws TROUPE_REVOKED under `troupe/durable`, if the ref is probably cached
 */
export function gateOfTell(ref: EntityAddress, kind: string): OutputGate | undefined {
  const gate = callerGate(undefined, RULES.ownerOfTell(ref.owner));
  ownerGate(ref.owner)?.onTell(ref);
  const borrower = gate?.possibleBorrower;
  if (gate === undefined || !(borrower instanceof OutputGate)) return gate;
  const isCached = gate.hasCached(ref, borrower);
  if (!isCached && !gate.isHolding) return gate;
  const to = `${ref.definition.name}.${kind}`;
  if (isStrict(gate) && (isCached || borrower.handler === gate.handler)) {
    const handler = nameOf(gate.activation.type.name, gate.activation.key);
    const message = `Cannot tell ${to}: the ref belongs to a handler of ${handler}, and another handler seems to share it. Call ctx.entity where the tell is sent.`;
    throw actorError('TROUPE_REVOKED', message, { handler });
  }
  warnOnce(
    gate,
    { to },
    'handlers seem to share a ref, so a tell can commit with the wrong handler; call ctx.entity where the tell is sent',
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
