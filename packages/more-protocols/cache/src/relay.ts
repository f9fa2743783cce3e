/** A topic stays within its process. Each process with near caches therefore runs a relay, which members send to. */
import { defineActor, type RefOf } from '@troupe/actors';
import { type Cancel, type ClientHost, spawnReachable } from '@troupe/service-kit';
import { invalidationTopic } from './settings.ts';

const relayKey = (cache: string): string => `troupe/cache-relay/${cache}`;

export const CacheRelay = defineActor(import.meta, 'CacheRelay', {
  init: (cache: string) => ({ cache }),
  on: { invalidate: ({ cache }, keys: readonly string[], ctx) => ctx.publish(invalidationTopic(cache), keys) },
});

/** Keeps a relay running in this process. All its clients share one, and replace it when its owner stops. */
export function keepRelay(host: ClientHost, cache: string): Cancel {
  const key = relayKey(cache);
  return host.watch(key, (relays) => {
    if (relays.some((relay) => !host.isRemote(relay))) return;
    spawnReachable(host, CacheRelay, cache, { name: key, offer: key }).catch((err: unknown) =>
      host.log.debug({ err, cache }, 'this client did not start the relay of a cache'),
    );
  });
}

/** Returns a function that sends changed keys to the relays of all processes. */
export function relaySender(host: ClientHost, cache: string): (keys: readonly string[]) => void {
  let relays: readonly RefOf<typeof CacheRelay>[] = [];
  host.watch(relayKey(cache), (refs) => {
    relays = refs as typeof relays;
  });
  return (keys) => {
    for (const relay of relays) {
      try {
        if (host.isNodeUp(relay)) host.detached(() => relay.tell.invalidate(keys));
      } catch (err) {
        // A slow process must not delay writes. `near.ttl` bounds its stale reads.
        host.log.debug({ err, cache }, 'an invalidation was dropped');
      }
    }
  };
}
