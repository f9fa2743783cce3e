/** A replica finds its peers by their actor names. Here each name belongs to a proxy that writes to the peer's link. */
import { defineActor, memberName } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import type { Lifetime } from '@troupe/service-kit';
import type { Dialer } from '../links/dialer.ts';
import { Kind } from '../links/framing.ts';

/** Keyed by the proxy's ref, because a socket cannot be part of an actor's state. */
const dialerOf = new WeakMap<object, Dialer>();

export const PbftPeer = defineActor(import.meta, 'PbftPeer', {
  init: () => ({}),
  on: {
    message: (_state, { message }: { readonly message: Uint8Array }, ctx): void =>
      dialerOf.get(ctx.self)?.send(Kind.Message, message),
  },
});

export async function spawnProxies(lifetime: Lifetime, dialers: ReadonlyMap<NodeId, Dialer>): Promise<void> {
  const { host, name } = lifetime;
  for (const [id, dialer] of dialers) {
    const proxy = await host.spawn(PbftPeer, undefined, { node: host.node, name: memberName(name, id) });
    dialerOf.set(lifetime.own(proxy), dialer);
  }
}
