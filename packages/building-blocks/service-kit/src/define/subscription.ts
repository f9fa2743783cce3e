/** Delivers the indications of a service's members to a function, through an actor on the handle's node. */
import { defineActor } from '@troupe/actors';
import { isTroupeError, type NodeId } from '@troupe/protocol';
import { spawnReachable } from '../groups/member-actors.ts';
import { Lifetime } from '../lifetime.ts';
import type { Members } from './members.ts';

/** Receives an indication, and the name of the member that emitted it. */
export type IndicationListener<Indication> = (indication: Indication, member: NodeId) => void;

/** The result of `handle.subscribe`. It also ends when the handle closes. */
export interface Subscription extends AsyncDisposable {
  /** Stops calling the listener. */
  close(): Promise<void>;
}

type Change = 'subscribe' | 'unsubscribe';

/** How long to wait for one member to confirm a change of its subscribers. */
const CONFIRM = { timeout: 1_000 } as const;

const listeners = new WeakMap<object, IndicationListener<unknown>>();

const ServiceSubscriber = defineActor(import.meta, 'ServiceSubscriber', {
  init: () => ({}),
  on: {
    async indication(_state, { node, indication }: { readonly node: NodeId; readonly indication: unknown }, ctx) {
      try {
        await listeners.get(ctx.self)?.(indication, node);
      } catch (err) {
        ctx.log.error({ err, member: node }, 'a listener for the indications of a service threw');
      }
    },
  },
});

/** Resolves when the reachable members have confirmed the subscription. The others are subscribed when they return. */
export async function subscribe(
  handle: Lifetime,
  members: Members,
  listener: IndicationListener<unknown>,
): Promise<Subscription> {
  const { host } = handle;
  const subscriber = await spawnReachable(host, ServiceSubscriber, undefined);
  const lifetime = new Lifetime(host, handle.name);
  const ask = async (id: NodeId, kind: Change): Promise<void> => {
    try {
      await host.detached(() => members.reachable(id)?.ask[kind](subscriber, CONFIRM));
    } catch (error) {
      // A member that is busy, or still loading its store, discards a request that has expired.
      if (!lifetime.isClosed && isTroupeError(error, 'TROUPE_ASK_TIMEOUT')) void ask(id, kind);
    }
  };
  const askAll = (kind: Change): Promise<unknown> => Promise.all(members.inOrder.map((id) => ask(id, kind)));
  const close = (): Promise<void> => lifetime.close();
  listeners.set(subscriber, listener);
  lifetime.own(subscriber);
  lifetime.defer(() => host.isEnded || askAll('unsubscribe'));
  lifetime.onClose(() => listeners.delete(subscriber));
  // A member forgets its subscribers when its node or process restarts.
  lifetime.onClose(members.onChange(() => void askAll('subscribe')));
  lifetime.onClose(handle.onClose(() => handle.defer(close)));
  if (!lifetime.isClosed) await askAll('subscribe');
  return { close, [Symbol.asyncDispose]: close };
}
