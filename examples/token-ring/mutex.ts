/**
 * Token-ring mutual exclusion (Le Lann, 1977) as a pure protocol core. The node with the token may enter, and then
 * passes it on. Each entry gets a higher fencing number. The core assumes lossless links and no crashes. On lossy
 * links, stack it on a perfect link, as the test does. A token lost in a crash is not regenerated.
 *
 * The core does not use threads, clocks or actors. `member.ts` runs it on threads, and `mutex.test.ts` under virtual
 * time.
 */

import { type Answered, type Core, type NodeId, type RequestId, type Shape, sortedIds, ticks } from 'troupe/protocol';

export type Mutex = Shape<{
  Options: { readonly self: NodeId; readonly nodes: readonly NodeId[] };
  State: {
    readonly isFirst: boolean;
    readonly next: NodeId;
    token: 'elsewhere' | 'resting' | 'in-use';
    fence: number;
    readonly waiting: (RequestId | null)[];
  };
  Message: { readonly kind: 'token'; readonly fence: number };
  Timer: 'rest';
  Request:
    | Answered<{ readonly kind: 'enter' }, Entered | Refused>
    | Answered<{ readonly kind: 'leave'; readonly fence: number }, Left | Refused>;
  Reply: Entered | Left | Refused;
}>;
type Entered = { readonly kind: 'entered'; readonly fence: number };
type Left = { readonly kind: 'left' };
type Refused = { readonly kind: 'refused'; readonly why: 'not inside' | 'too many wait' };

/** The maximum number of requests queued at one node. More are rejected. */
const WAITING_MAX = 1_024;
/** How long a node keeps an unused token before passing it on. */
const REST = ticks(1);

export const mutex: Core<Mutex> = {
  name: 'mutex',
  init({ self, nodes }) {
    const ring = sortedIds(nodes);
    const place = ring.indexOf(self);
    const next = ring[(place + 1) % ring.length] ?? self;
    return { isFirst: place === 0, next, token: 'elsewhere', fence: 0, waiting: [] };
  },
  step(state, event, out) {
    const pass = (): void => {
      state.token = 'elsewhere';
      out.send(state.next, { kind: 'token', fence: state.fence });
    };
    const hold = (): void => {
      const id = state.waiting.shift();
      if (id === undefined) {
        state.token = 'resting';
        out.setTimer('rest', REST);
      } else {
        state.token = 'in-use';
        out.reply(id, { kind: 'entered', fence: ++state.fence });
      }
    };
    switch (event.kind) {
      case 'start':
        // A restarted first node must not create a second token.
        if (state.isFirst && !event.restarted) hold();
        break;
      case 'message':
        if (event.message?.kind !== 'token' || !Number.isSafeInteger(event.message.fence)) out.ignore('malformed');
        else if (state.token !== 'elsewhere' || event.message.fence < state.fence) out.ignore('a second token');
        else {
          state.fence = event.message.fence;
          hold();
        }
        break;
      case 'timeout':
        if (state.token === 'resting') pass();
        break;
      case 'request':
        if (event.request.kind === 'leave') {
          const isInside = state.token === 'in-use' && event.request.fence === state.fence;
          out.reply(event.id, isInside ? { kind: 'left' } : { kind: 'refused', why: 'not inside' });
          // Pass the token even if more requests are queued here, so that each node enters once per round.
          if (isInside) pass();
        } else if (state.waiting.length >= WAITING_MAX) out.reply(event.id, { kind: 'refused', why: 'too many wait' });
        else {
          state.waiting.push(event.id);
          if (state.token === 'resting') {
            out.cancelTimer('rest');
            hold();
          }
        }
        break;
    }
  },
};
