/**
 * The directories of one owner's running services. The data in them cannot be a store that a starting service is about to
 * abandon, so services whose files do not collide may share a directory.
 */
import type { Lifetime } from '../lifetime.ts';

const byHost = new WeakMap<object, Map<Lifetime, string>>();

/** Records the absolute path of a service's directory until its lifetime closes. */
export function markInUse(lifetime: Lifetime, path: string): void {
  const paths = byHost.get(lifetime.host) ?? new Map<Lifetime, string>();
  byHost.set(lifetime.host, paths.set(lifetime, path));
  lifetime.onClose(() => paths.delete(lifetime));
}

export function isInUse(host: object, path: string): boolean {
  return [...(byHost.get(host)?.values() ?? [])].includes(path);
}
