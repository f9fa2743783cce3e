/** Finds the members of a cache through the receptionist, which spans a cluster. */
import type { Ref, RefOf } from '@troupe/actors';
import { isTroupeError } from '@troupe/protocol';
import { nextPause } from '@troupe/protocol/internal';
import type { Cancel, ClientHost } from '@troupe/service-kit';
import type { CacheMember } from './member/actor.ts';
import type { CacheSettings } from './settings.ts';

export type MemberRef = RefOf<typeof CacheMember>;
type CacheName = Pick<CacheSettings, 'name' | 'isClustered'>;

export const memberName = (cache: string, id: string): string => `${cache}.shard/${id}`;

/** The keys differ, so that each process of a cluster can also run a private cache of the same name. */
export const membersKey = ({ name, isClustered }: CacheName): string =>
  `troupe/${isClustered ? 'cluster/' : ''}cache/${name}`;

/** Returns the running members. A cache on this process's threads hides one across processes. */
export async function findMembers(host: ClientHost, name: string): Promise<MemberRef[]> {
  const find = async (isClustered: boolean): Promise<MemberRef[]> => {
    const cache = { name, isClustered };
    return [...byId(host, cache, await host.find(membersKey(cache))).values()];
  };
  const [local, clustered] = await Promise.all([find(false), host.process === undefined ? [] : find(true)]);
  return local.length > 0 ? local : clustered;
}

/** The members that this node can see. A member leaves the list when it stops, or its node is declared down. */
export class Directory {
  refs: ReadonlyMap<string, MemberRef> = new Map();
  readonly close: Cancel;

  constructor(host: ClientHost, cache: CacheName, onChange: () => void = () => {}) {
    this.close = host.watch(membersKey(cache), (refs) => {
      this.refs = byId(host, cache, refs);
      host.soon(onChange);
    });
  }
}

function byId(
  host: ClientHost,
  { name, isClustered }: CacheName,
  refs: readonly Ref<unknown>[],
): Map<string, MemberRef> {
  const { length } = memberName(name, '');
  const members = refs.filter((ref) => isClustered || !host.isRemote(ref));
  return new Map(members.map((ref) => [ref.name?.slice(length) ?? '', ref as MemberRef]));
}

/** Asks on behalf of no actor, and waits for up to `timeout` milliseconds while the member's mailbox or link is full. */
export async function askWhenFree<T>(host: ClientHost, timeout: number, ask: () => Promise<T>): Promise<T> {
  const deadline = host.now() + timeout;
  for (let delay = 1; ; delay = nextPause({ min: 1, max: 50 }, delay)) {
    try {
      return await host.detached(ask);
    } catch (error) {
      if (!isTroupeError(error, 'TROUPE_MAILBOX_FULL') || host.now() >= deadline) throw error;
    }
    await host.sleep(delay);
  }
}
