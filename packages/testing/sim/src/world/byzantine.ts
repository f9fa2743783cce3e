/**
 * A Byzantine node runs the correct core, but an adversary intercepts its outgoing messages. The adversary can drop
 * them, alter them, send different messages to different nodes, or replay old ones.
 *
 * @paper Lamport, Shostak, Pease: The Byzantine Generals Problem; Castro & Liskov §2
 */
import type { CoreShape, NodeId } from '@troupe/protocol';

/** A message and its destination. */
export interface Sent<S extends CoreShape> {
  /** The destination node. */
  readonly to: NodeId;
  /** The message. */
  readonly message: S['Message'];
}

/** The information and randomness available to an `Adversary`. */
export interface AdversaryContext<S extends CoreShape> {
  /** The id of the Byzantine node. */
  readonly self: NodeId;
  /** The ids of all nodes. */
  readonly nodes: readonly NodeId[];
  /** The last 256 messages sent by or to this node, oldest first. */
  readonly seen: readonly Sent<S>[];
  /** Returns an integer from 0 to `n - 1`. */
  choose(label: string, n: number): number;
}

/**
 * Returns the messages to send in place of the one that a Byzantine node's core sent. It should behave honestly when
 * `choose` returns 0, so that a run with default choices has no Byzantine behavior.
 */
export type Adversary<S extends CoreShape> = (sent: Sent<S>, context: AdversaryContext<S>) => readonly Sent<S>[];

/** The number of messages an adversary remembers. */
export const SEEN_MAX = 256;

/** Returns an adversary that drops messages at random. */
export function withhold<S extends CoreShape>(): Adversary<S> {
  return (sent, { choose }) => (choose('byzantine withhold', 4) === 0 ? [sent] : []);
}

/** Returns an adversary that, at random, also sends an old message to any node. That includes messages it received. */
export function replay<S extends CoreShape>(): Adversary<S> {
  return (sent, { choose, seen, nodes }) => {
    if (seen.length === 0 || choose('byzantine replay', 4) === 0) return [sent];
    const old = seen[choose('byzantine replayed', seen.length)] as Sent<S>;
    return [sent, { to: nodes[choose('byzantine target', nodes.length)] as NodeId, message: old.message }];
  };
}

/**
 * Returns an adversary that replaces messages at random with the result of `change`, so that recipients may get
 * conflicting versions.
 */
export function equivocate<S extends CoreShape>(
  change: (message: S['Message'], choose: AdversaryContext<S>['choose']) => S['Message'],
): Adversary<S> {
  return (sent, { choose }) =>
    choose('byzantine equivocate', 2) === 0 ? [sent] : [{ to: sent.to, message: change(sent.message, choose) }];
}

/** Combines adversaries. Each one receives the messages that the previous one returned. */
export function allOf<S extends CoreShape>(...adversaries: readonly Adversary<S>[]): Adversary<S> {
  return (sent, context) =>
    adversaries.reduce<readonly Sent<S>[]>(
      (out, adversary) => out.flatMap((message) => adversary(message, context)),
      [sent],
    );
}
