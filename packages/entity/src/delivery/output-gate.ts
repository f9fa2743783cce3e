/** Holds back the sends of an entity's handler until its changes are saved, and blocks them once it has been abandoned. */

import { actorError, type Context } from '@troupe/actors';
import { clientHost } from '@troupe/service-kit';
import { Caller } from '@troupe/service-kit/internal';
import { nameOf } from '../errors.ts';
import type { EntityId } from '../store/entity-store.ts';
import type { Outgoing } from './outgoing.ts';
import type { Sender } from './parties.ts';

/** The most handlers in the chain that an ask carries. */
const CHAIN_MAX = 64;

/** The owner of the refs in a working state, which passes from one handler to the next. */
export class StateOwner {
  gate: OutputGate | undefined = undefined;
}

/** The sends and the abort signal of one handler, stream or piece of background work. */
export class OutputGate<Owner extends Sender = Sender> extends Caller {
  readonly activation: Owner;
  readonly sends: (() => void)[] = [];
  /** Cleared when the handler has returned. Work that it left running then sends immediately. */
  isHolding: boolean;
  /** The tells for the outbox, and their total size. */
  messages: Outgoing[] | undefined = undefined;
  messageBytes = 0;
  /** Whether the tells are too large for the record. */
  needsAttachment = false;
  /** The asks to entities that the handler is waiting for. */
  asks: Set<EntityId> | undefined = undefined;
  private readonly callers: readonly string[] | undefined;
  private name: string | undefined = undefined;
  private hasWarned = false;

  constructor(activation: Owner, isHolding: boolean, callers?: readonly string[]) {
    super(activation.kernel);
    this.activation = activation;
    this.isHolding = isHolding;
    this.callers = callers;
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
    if (this.isAbandoned) this.warnOfLateSend();
    else if (this.isHolding) this.sends.push(send);
    else send();
  }

  /** The code can send nothing from now on. */
  override abandon(reason: unknown): void {
    this.isHolding = false;
    super.abandon(reason);
  }

  /**
   * Drops a tell through a ref of this handler, which has failed or was abandoned.
   *
   * @throws TROUPE_REVOKED if the tell may come from a running handler, which must not commit without it
   */
  dropTell(): void {
    if (!this.mayHaveCachedRef || !Caller.of()?.isRunning) return this.warnOfLateSend();
    const handler = nameOf(this.activation.type.name, this.activation.key);
    const message = `Cannot tell through this ref: it belongs to a handler of ${handler} that has failed or was abandoned. Call ctx.entity in each handler, instead of sharing a ref.`;
    throw actorError('TROUPE_REVOKED', message, { handler });
  }

  private warnOfLateSend(): void {
    const text = this.isAbandoned
      ? 'dropped a message from an abandoned handler; check ctx.signal'
      : 'dropped a message from a handler that had already failed; await all work that a handler starts';
    if (!this.hasWarned) this.activation.log.warn({}, text);
    this.hasWarned = true;
  }
}

/** Returns the gate that a ref's `owner` stands for. An actor has none. */
export const ownerGate = (owner: object | undefined): OutputGate | undefined =>
  owner instanceof OutputGate ? owner : owner instanceof StateOwner ? owner.gate : undefined;

/** Returns the gate of a call that has this signal, through a ref that has this owner. */
export function callerGate(signal?: AbortSignal, owner?: object): OutputGate | undefined {
  const gate = ownerGate(owner);
  const isActor = owner !== undefined && gate === undefined && !(owner instanceof StateOwner);
  const caller = Caller.of(signal, gate);
  return caller instanceof OutputGate && !(isActor && isAtWork(owner as Context)) ? caller : undefined;
}

/** Whether an actor, or a saga's step, may be waiting for a limiter. The ref of an idle actor was found in a cache. */
const isAtWork = (ctx: Context): boolean => ctx.suspended !== undefined || clientHost(ctx).sharesHandles;

/** Returns the error for a call of abandoned code. */
export function revoked({ activation: { type, key } }: OutputGate): Error {
  const handler = nameOf(type.name, key);
  const message = `This code of ${handler} was abandoned after a timeout, a move or a stop, so it can no longer send or call a service. Check ctx.signal. If another handler made this call, it must use a ref from its own ctx, or pass its signal.`;
  return actorError('TROUPE_REVOKED', message, { handler });
}

/** @throws TROUPE_REVOKED if the calling code has been abandoned */
export function mustNotBeAbandoned(signal?: AbortSignal): void {
  const gate = callerGate(signal);
  if (gate?.isAbandoned) throw revoked(gate);
}

/** Returns a function that takes over a send, if the calling code belongs to a handler that is running or abandoned. */
export function currentGate(
  signal?: AbortSignal,
): (((send: () => void) => void) & { readonly isRevoked?: boolean }) | undefined {
  const gate = callerGate(signal);
  if (gate === undefined || !(gate.isHolding || gate.isAbandoned)) return undefined;
  return Object.assign(gate.send.bind(gate), { isRevoked: gate.isAbandoned });
}
