/** Reports the tells that may not commit together with their handler's changes. */

import { actorError } from '@troupe/actors';
import type { BareKernel } from '@troupe/actors/host';
import { clusterSupports } from '@troupe/actors/internal';
import { nameOf } from '../errors.ts';
import type { OutputGate } from './output-gate.ts';

/** The warnings that each node has logged. */
const warned = new WeakMap<BareKernel, Set<string>>();

/** Whether such a tell throws. `entity.start` only warns, because released programs send them. */
export const isStrict = ({ activation: { surroundings, kernel } }: OutputGate): boolean =>
  surroundings.kind === 'durable' && clusterSupports(kernel, '0.3');

export function warnOfUnstored(gate: OutputGate, to: string, err: unknown): void {
  warnOnce(gate, { to, err }, 'a tell between entities cannot be stored, so a crash or a stop can lose it');
}

/**
 * Reports a tell that commits with the handler of `gate`, although another may have taken the ref from a cache. Different
 * handlers that share a limiter look the same and are correct, so they only cause a warning.
 *
 * @throws TROUPE_REVOKED
 */
export function checkSharedRef(gate: OutputGate, to: string): void {
  const other = gate.possibleBorrower;
  if (other === undefined) return;
  const handler = nameOf(gate.activation.type.name, gate.activation.key);
  if (other.handler === gate.handler && isStrict(gate)) {
    const message = `Cannot tell ${to}: the ref belongs to a running handler of ${handler}, and another handler seems to share it. Call ctx.entity where the tell is sent.`;
    throw actorError('TROUPE_REVOKED', message, { handler });
  }
  warnOnce(
    gate,
    { to },
    'handlers seem to share a ref, whose tells commit with the handler that made it; call ctx.entity where the tell is sent',
  );
}

function warnOnce({ activation }: OutputGate, fields: { to: string; err?: unknown }, text: string): void {
  const known = warned.get(activation.kernel) ?? new Set();
  const key = `${fields.to} ${text}`;
  if (known.has(key)) return;
  warned.set(activation.kernel, known.add(key));
  activation.log.warn(fields, text);
}
