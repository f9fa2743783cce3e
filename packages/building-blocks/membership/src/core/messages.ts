/** The messages between members, and their validation. */
import type { NodeId } from '@troupe/protocol';
import { isCount, isMember, isName, MEMBERS_MAX, type Member } from './member.ts';

export const MESSAGE_VERSION = 1;
/** The maximum number of rumors that one message carries. */
export const RUMORS_MAX = 8;

/** @internal A recent change. For a suspicion, `accuser` is the member whose probe failed. */
export interface Rumor {
  readonly member: Member;
  readonly accuser: NodeId | null;
}

/**
 * In an indirect probe, `origin` is the member that asked for the ping. The intermediary forwards the ack to it.
 * @internal
 */
export type Body =
  | { readonly kind: 'ping'; readonly sequence: number; readonly origin: NodeId | null }
  | { readonly kind: 'ack'; readonly sequence: number; readonly origin: NodeId | null; readonly target: NodeId }
  | { readonly kind: 'ping-req'; readonly sequence: number; readonly target: NodeId }
  | { readonly kind: 'nack'; readonly sequence: number }
  | { readonly kind: 'gossip' }
  | { readonly kind: 'sync' | 'sync-reply'; readonly members: readonly Member[] };

/** A message between two members. */
export type SwimMessage = Body & {
  readonly version: number;
  readonly cluster: string;
  readonly sender: Member;
  /** The sender's record of the recipient, which refutes it if it is wrong. @paper Lifeguard §IV-C, Buddy System */
  readonly recipient: Member;
  readonly rumors: readonly Rumor[];
};

/** Returns the reason to drop a message, or undefined if it is valid. */
export function reasonToDrop(message: SwimMessage, from: NodeId, self: NodeId, cluster: string): string | undefined {
  if (typeof message !== 'object' || message === null) return 'malformed message';
  if (message.version !== MESSAGE_VERSION) return 'unknown message version';
  if (message.cluster !== cluster) return 'message from another cluster';
  const { sender, recipient, rumors } = message;
  if (!isMember(sender) || !isMember(recipient) || !isListOf(rumors, RUMORS_MAX, isRumor) || !isBody(message))
    return 'malformed message';
  if (from === self) return 'message from a member with the same id';
  return sender.id === from && recipient.id === self ? undefined : 'misaddressed message';
}

function isBody(body: Body): boolean {
  switch (body.kind) {
    case 'ping':
      return isCount(body.sequence) && isOptionalId(body.origin);
    case 'ack':
      return isCount(body.sequence) && isOptionalId(body.origin) && isName(body.target);
    case 'ping-req':
      return isCount(body.sequence) && isName(body.target);
    case 'nack':
      return isCount(body.sequence);
    case 'gossip':
      return true;
    case 'sync':
    case 'sync-reply':
      return isListOf(body.members, MEMBERS_MAX, isMember);
    default:
      return false;
  }
}

function isOptionalId(id: unknown): boolean {
  return id === null || isName(id);
}

function isRumor(rumor: Rumor): boolean {
  return isMember(rumor?.member) && isOptionalId(rumor.accuser);
}

function isListOf<T>(list: readonly T[], lengthMax: number, isValid: (item: T) => boolean): boolean {
  // Unlike `every`, `findIndex` also visits the holes of a sparse array.
  return Array.isArray(list) && list.length <= lengthMax && list.findIndex((item) => !isValid(item)) === -1;
}
