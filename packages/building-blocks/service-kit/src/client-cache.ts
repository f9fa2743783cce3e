import type { ClientHost } from './client-host.ts';

const caches = new WeakMap<ClientHost, Map<string, Promise<unknown>>>();

/**
 * Returns the client that a host has under a key, and opens it on first use. An actor can then call `attach` in every
 * handler, and keeps no client in its state. A failed attempt is not cached.
 *
 * @param key unique among all services, so start it with the service's name
 * @param open receives a function to call when the client closes
 */
export function cachedClient<T>(host: ClientHost, key: string, open: (forget: () => void) => Promise<T>): Promise<T> {
  const clients = caches.getOrInsertComputed(host, () => new Map<string, Promise<unknown>>());
  const cached = clients.get(key);
  if (cached !== undefined) return cached as Promise<T>;
  let client: Promise<T> | undefined;
  const forget = (): void => void (clients.get(key) === client && clients.delete(key));
  client = open(forget);
  clients.set(key, client);
  client.catch(forget);
  return client;
}
