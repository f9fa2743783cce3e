/** `ctx.tell`: a tell that names the handler with which it commits. */

import { type AnyRef, type EntitySource, isRef, optionInvalid } from '@troupe/actors';
import { type ActorRef, EntityAddress } from '@troupe/actors/host';
import { Caller } from '@troupe/service-kit/internal';
import { entityError } from '../errors.ts';
import { ATTACHED_MAX } from './outgoing.ts';
import type { OutputGate } from './output-gate.ts';
import { post, tellUnsaved, usesOutbox } from './tells.ts';
import { TopicPressure } from './topic-pressure.ts';

/** An actor, or a router. */
type Actors = Pick<AnyRef, 'tell'>;

interface PendingTell {
  readonly gate: OutputGate;
  readonly target: EntityAddress | Actors;
  /** The async context in which `ctx.tell` was called. */
  readonly ambient: Caller | undefined;
  isSent: boolean;
}

const PENDING = Symbol('pending tell');
/** The methods for each list of message kinds. */
const prototypes = new WeakMap<readonly string[], object>();

/** Returns an object that has a method for each handler of the receiver, and sends one message. */
export function namedTell(gate: OutputGate, receiver: unknown, key: string | undefined): object {
  const target = targetOf(gate, receiver, key);
  const { ambient } = Caller;
  const pending: PendingTell = { gate, target, ambient, isSent: false };
  const kinds = target instanceof EntityAddress ? target.definition.kinds : actorOf(target)?.interface.kinds;
  // A router learns its kinds from the routee that it chooses.
  if (kinds === undefined)
    return new Proxy(
      {},
      {
        get: (_none, kind) =>
          typeof kind === 'string' && kind !== 'then' ? (payload: unknown) => send(pending, kind, payload) : undefined,
      },
    );
  const methods = Object.create(prototypes.get(kinds) ?? newPrototype(kinds));
  methods[PENDING] = pending;
  return methods;
}

const actorOf = (target: Actors): ActorRef | undefined => (isRef(target) ? (target as unknown as ActorRef) : undefined);

function targetOf({ activation }: OutputGate, receiver: unknown, key: string | undefined): PendingTell['target'] {
  const definition = receiver as Partial<EntitySource<EntityAddress>> | undefined;
  if (typeof definition?.refOn === 'function') return definition.refOn(activation.kernel as never, key as string);
  if (!(receiver instanceof EntityAddress || isRef(receiver) || 'routees' in Object(receiver)))
    throw optionInvalid('the receiver of ctx.tell', "an entity's definition and key, a ref or a router", receiver);
  if (key !== undefined) throw optionInvalid('the key after a ref', 'absent, as in ctx.tell(ref).kind(payload)', key);
  return receiver as PendingTell['target'];
}

function newPrototype(kinds: readonly string[]): object {
  const prototype: Record<string, unknown> = Object.create(null);
  for (const kind of kinds)
    prototype[kind] = function (this: { [PENDING]?: PendingTell } | undefined, payload: unknown): void {
      const pending = this?.[PENDING];
      if (pending === undefined) throw detached(kind);
      send(pending, kind, payload);
    };
  prototypes.set(kinds, prototype);
  return prototype;
}

function send(pending: PendingTell, kind: string, payload: unknown): void {
  const { gate, target } = pending;
  // From a cache, the object would add another handler's tell to this handler's transaction.
  if (pending.isSent || pending.ambient !== Caller.ambient)
    throw invalid(gate, kind, 'the result of ctx.tell was kept. Call ctx.tell for each message, where it is sent.');
  pending.isSent = true;
  if (gate.hasFailed || gate.isAbandoned) return gate.onDropped();
  if (gate.handler !== undefined && !gate.isHolding)
    throw invalid(gate, kind, 'its handler has already returned. Await the work, or start it with ctx.background.');
  if (!(target instanceof EntityAddress)) return tellActor(gate, target, kind, payload);
  target.kernel.use(TopicPressure).onNestedCall(gate, target.definition.name, kind);
  if (gate.step?.tell(target, kind, payload)) return;
  if (!usesOutbox(gate, target)) return tellUnsaved(gate, target, kind, payload);
  const problem = post(gate, target, kind, payload, ATTACHED_MAX.payloadBytes);
  if (problem !== undefined) throw problem;
}

function tellActor(gate: OutputGate, target: Actors, kind: string, payload: unknown): void {
  const actor = actorOf(target);
  const { kernel } = actor ?? gate.activation;
  const { current } = kernel;
  const copy = kernel.copy(payload, 'payload');
  const context = current.interceptor?.capture();
  // After the save, no caller can get the error of a full mailbox, so the message becomes a dead letter.
  const tell =
    actor !== undefined && gate.isHolding
      ? (): void => kernel.tellAgain(actor, actor.interface.kinds.indexOf(kind), copy)
      : (): void => target.tell[kind]?.(copy);
  const traced = (): void => (context && current.interceptor ? current.interceptor.resume(context, tell) : tell());
  gate.send(() => current.as(undefined, traced));
}

function invalid({ label }: OutputGate, kind: string, reason: string): Error {
  return entityError('TROUPE_ENTITY_TELL_INVALID', `${label} cannot tell '${kind}': ${reason}`, { handler: label });
}

function detached(kind: string): Error {
  const message = `Cannot tell '${kind}': the method was separated from ctx.tell. Pass (payload) => ctx.tell(ref).${kind}(payload) instead.`;
  return entityError('TROUPE_ENTITY_TELL_INVALID', message);
}
