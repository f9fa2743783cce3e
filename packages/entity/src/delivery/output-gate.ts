/** Holds back the sends of an entity's handler until its changes are saved, and blocks them once it has been abandoned. */

import { AsyncLocalStorage } from 'node:async_hooks';
import { actorError } from '@troupe/actors';
import { nameOf } from '../errors.ts';
import type { EntityId } from '../store/entity-store.ts';
import type { Outgoing } from './outbox.ts';
import type { Sender } from './parties.ts';

/** The most handlers in the chain that an ask carries. */
const CHAIN_MAX = 64;

export const gates = new AsyncLocalStorage<OutputGate>();

/** The sends and the abort signal of one handler, stream or piece of background work. */
export class OutputGate<Owner extends Sender = Sender> {
  readonly activation: Owner;
  readonly sends: (() => void)[] = [];
  /** Cleared when the handler has returned. Work that it left running then sends immediately. */
  isHolding: boolean;
  /** Set when the code has been abandoned. It can then send nothing. */
  isRevoked = false;
  /** The tells for the outbox, and their total size. */
  messages: Outgoing[] | undefined = undefined;
  messageBytes = 0;
  /** The asks to entities that the handler is waiting for. */
  asks: Set<EntityId> | undefined = undefined;
  private readonly callers: readonly string[] | undefined;
  private controller: AbortController | undefined = undefined;
  private name: string | undefined = undefined;
  private hasWarned = false;

  constructor(activation: Owner, isHolding: boolean, callers?: readonly string[]) {
    this.activation = activation;
    this.isHolding = isHolding;
    this.callers = callers;
  }

  get signal(): AbortSignal {
    return (this.controller ??= new AbortController()).signal;
  }

  /** Identifies this run of the handler in the whole cluster. The entity's name follows the first space. */
  get token(): string {
    const { shard, epoch, type, key, surroundings } = this.activation;
    return (this.name ??= `${shard}.${epoch}.${surroundings.nextSerial()} ${nameOf(type.name, key)}`);
  }

  /** The handlers that wait for an ask of this one. */
  get chain(): readonly string[] {
    return [...(this.callers?.slice(1 - CHAIN_MAX) ?? []), this.token];
  }

  /** Sends now, after the save, or never. */
  send(send: () => void): void {
    if (this.isRevoked) this.warnOfLateSend();
    else if (this.isHolding) this.sends.push(send);
    else send();
  }

  abort(reason: unknown): void {
    const controller = (this.controller ??= new AbortController());
    gates.run(this, () => controller.abort(reason));
  }

  revoke(reason: unknown): void {
    this.isHolding = false;
    this.isRevoked = true;
    this.abort(reason);
  }

  private warnOfLateSend(): void {
    if (!this.hasWarned) this.activation.log.warn({}, 'dropped a message from an abandoned handler; check ctx.signal');
    this.hasWarned = true;
  }
}

/** @throws TROUPE_REVOKED if the calling code has been abandoned */
export function mustNotBeAbandoned(gate: OutputGate | undefined = gates.getStore()): void {
  if (!gate?.isRevoked) return;
  const { type, key } = gate.activation;
  const message = `This code of ${nameOf(type.name, key)} was abandoned after a timeout, a move or a stop, so it can no longer send or call a service. Check ctx.signal.`;
  throw actorError('TROUPE_REVOKED', message);
}

/** Returns a function that takes over a send, if the calling code belongs to a handler that is running or abandoned. */
export function currentGate(): (((send: () => void) => void) & { readonly isRevoked?: boolean }) | undefined {
  const gate = gates.getStore();
  if (gate === undefined || !(gate.isHolding || gate.isRevoked)) return undefined;
  return Object.assign(gate.send.bind(gate), { isRevoked: gate.isRevoked });
}
