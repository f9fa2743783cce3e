/** Mutual exclusion with a token ring. */
import {
  assertOption,
  type Core,
  type Effects,
  type NodeId,
  type RequestId,
  type Shape,
  type Ticks,
  ticks,
} from '@troupe/protocol';
import { type GroupOptions, isSequence, sortedGroup } from './group.ts';

/** The maximum number of `acquire` requests that can wait at one node. Further requests are rejected. */
export const WAITING_MAX = 4_096;

/** Options for `tokenRing`. */
export interface TokenRingOptions extends GroupOptions {
  /**
   * How long a node keeps an unused token before passing it on.
   *
   * @default 1
   */
  readonly restTicks?: Ticks;
}

/** A request to enter the critical section, or to leave it using the fencing number from `acquired`. */
export type TokenRingRequest = { readonly kind: 'acquire' } | { readonly kind: 'release'; readonly fence: number };

/** The reply to a `TokenRingRequest`. */
export type TokenRingReply =
  | { readonly kind: 'acquired'; readonly fence: number }
  | { readonly kind: 'released' }
  | { readonly kind: 'refused'; readonly reason: 'not-held' | 'too-many-waiting' };

/** @internal */
interface TokenRingState {
  readonly first: boolean;
  /** The only node from which the token is accepted. */
  readonly previous: NodeId;
  readonly next: NodeId;
  readonly restTicks: Ticks;
  /** The token's status as seen from this node. */
  token: 'elsewhere' | 'resting' | 'in-use';
  /** The fencing number of the latest entry that this node knows of. */
  fence: number;
  readonly waiting: RequestId[];
}

/** The shape of the `tokenRing` core. */
export type TokenRing = Shape<{
  Options: TokenRingOptions;
  State: TokenRingState;
  Message: { readonly kind: 'token'; readonly fence: number };
  Timer: 'rest';
  Request: TokenRingRequest;
  Reply: TokenRingReply;
}>;

/**
 * Mutual exclusion with a token that circulates around a ring. Only the token's holder can enter the critical section,
 * and each node admits one waiting request per round. Each entry gets a fencing number greater than all earlier ones,
 * which the protected resource can check.
 *
 * It requires lossless links and no crashes, because a lost token is never regenerated. If callers can time out or
 * cancel, use the `unheard` option of `defineCore` to release a grant that its caller never received.
 *
 * @paper Le Lann: Distributed systems: towards a formal approach (1977)
 */
export const tokenRing: Core<TokenRing> = {
  name: 'token-ring',
  init(options) {
    const { self, restTicks = ticks(1) } = options;
    assertOption(
      Number.isSafeInteger(restTicks) && restTicks >= 0,
      'restTicks to be a non-negative integer',
      restTicks,
    );
    const ring = sortedGroup(options);
    const place = ring.indexOf(self);
    const previous = ring.at(place - 1) as NodeId;
    const next = ring[(place + 1) % ring.length] as NodeId;
    return { first: place === 0, previous, next, restTicks, token: 'elsewhere', fence: 0, waiting: [] };
  },
  step(state, event, out) {
    switch (event.kind) {
      case 'start':
        // A restarted first node must not create a second token.
        if (state.first && !event.restarted) hold(state, out);
        break;
      case 'message':
        if (event.from !== state.previous || event.message?.kind !== 'token' || !isSequence(event.message.fence)) {
          out.ignore('a malformed message, or one of a node that does not come before this one');
        } else if (state.token !== 'elsewhere' || event.message.fence < state.fence) {
          out.ignore('a second token');
        } else {
          state.fence = event.message.fence;
          hold(state, out);
        }
        break;
      case 'timeout':
        pass(state, out);
        break;
      case 'request':
        if (event.request.kind === 'acquire') onAcquire(state, event.id, out);
        else onRelease(state, event.id, event.request.fence, out);
        break;
    }
  },
};

function onAcquire(state: TokenRingState, id: RequestId | null, out: Effects<TokenRing>): void {
  if (id === null) {
    // Without a reply, the caller would never learn the fencing number that it needs for `release`.
    out.ignore('an entry that nobody waits for');
    return;
  }
  if (state.waiting.length >= WAITING_MAX) {
    out.reply(id, { kind: 'refused', reason: 'too-many-waiting' });
    return;
  }
  state.waiting.push(id);
  if (state.token !== 'resting') return;
  out.cancelTimer('rest');
  hold(state, out);
}

function onRelease(state: TokenRingState, id: RequestId | null, fence: number, out: Effects<TokenRing>): void {
  if (state.token !== 'in-use' || fence !== state.fence) {
    out.reply(id, { kind: 'refused', reason: 'not-held' });
    return;
  }
  out.reply(id, { kind: 'released' });
  // Pass the token even if more requests are waiting here, so that other nodes are not starved.
  pass(state, out);
}

/** Grants the token to the oldest waiting request. If there is none, keeps the token for `restTicks`. */
function hold(state: TokenRingState, out: Effects<TokenRing>): void {
  const id = state.waiting.shift();
  if (id === undefined) {
    state.token = 'resting';
    out.setTimer('rest', state.restTicks);
  } else {
    state.token = 'in-use';
    state.fence++;
    out.reply(id, { kind: 'acquired', fence: state.fence });
  }
}

function pass(state: TokenRingState, out: Effects<TokenRing>): void {
  state.token = 'elsewhere';
  out.send(state.next, { kind: 'token', fence: state.fence });
}
