/** The private keys of this process's replicas: those of founders, of replicas that have joined, and their next ones. */
import type { NodeId } from '@troupe/protocol';
import type { Lifetime, StoreLocation } from '@troupe/service-kit';
import { restoredOptions } from '@troupe/service-kit/internal';
import type { Membership } from '../core/membership.ts';
import { type KeySet, keysFor, type NamedKeys } from './keys.ts';
import {
  eraseJoinedKey,
  eraseReplacedKeys,
  type JoinedKey,
  keysIn,
  NEXT_KEY_FILE,
  named,
  newKey,
  operatorToken,
  readJoinedKey,
  writeJoinedKey,
} from './member-keys.ts';
import type { ReplicaOptions } from './replica.ts';
import { volumes } from './replica-storage.ts';

interface KeyOptions {
  readonly keys: KeySet;
  readonly joinedKey?: string;
}

export class OwnKeys {
  readonly #lifetime: Lifetime;
  readonly #founders: KeySet;
  readonly #hasFiles: boolean;
  readonly #joinedInMemory = new Map<NodeId, JoinedKey>();
  readonly #next = new Map<NodeId, JoinedKey>();
  readonly #current = new Map<NodeId, NamedKeys | undefined>();

  /** @param hasFiles whether the stores are directories */
  constructor(lifetime: Lifetime, founders: KeySet, hasFiles: boolean) {
    this.#lifetime = lifetime;
    this.#founders = keysIn(founders, undefined);
    this.#hasFiles = hasFiles;
  }

  /** Returns the options with a replica's keys: those in its store if it has joined, or else those of the founder. */
  async load(self: NodeId, location: StoreLocation | null): Promise<KeyOptions> {
    const options = location === null ? this.#inMemory(self) : await this.#stored(self, location);
    this.#current.set(self, options.keys.privateKeys[0]);
    return options;
  }

  tokenOf(self: NodeId): string | undefined {
    const own = this.#current.get(self);
    return own && operatorToken(own);
  }

  nextKeyOf(self: NodeId): string | undefined {
    return this.#next.get(self)?.key;
  }

  /** The key is durable before any other replica learns of it. */
  async makeNext(self: NodeId, location: StoreLocation | null): Promise<void> {
    if (this.#next.has(self)) return;
    const { host } = this.#lifetime;
    const key = newKey(host.secret());
    if (location !== null) await writeJoinedKey(host.disk, location.path, key, NEXT_KEY_FILE);
    this.#next.set(self, key);
  }

  /** Returns the key for a new store of a replica: its next one if the members list that, or else a new one. */
  take(self: NodeId, members: Membership): JoinedKey {
    const next = this.#next.get(self);
    const key = next !== undefined && members.keys.includes(next.key) ? next : newKey(this.#lifetime.host.secret());
    // A key serves one store. If this one is not created, the old store supplies the key again.
    this.#next.delete(self);
    if (!this.#hasFiles) this.#joinedInMemory.set(self, key);
    this.#warnOfKeyFile(self);
    return key;
  }

  async erase(self: NodeId, location: StoreLocation | null): Promise<void> {
    if (!this.#current.has(self)) return;
    this.#warnOfKeyFile(self);
    for (const keys of [this.#joinedInMemory, this.#next, this.#current]) keys.delete(self);
    if (location !== null) await eraseJoinedKey(this.#lifetime.host.disk, location.path);
  }

  #inMemory(self: NodeId): KeyOptions {
    const { host, name } = this.#lifetime;
    const joined = this.#joinedInMemory.get(self);
    if (joined !== undefined) return this.#optionsOf(self, joined);
    const restored = restoredOptions(host.owner, name, self) as ReplicaOptions | undefined;
    if (restored?.joinedKey !== undefined) return { keys: restored.keys as KeySet, joinedKey: restored.joinedKey };
    return { keys: keysFor(this.#founders, 'replicas', self) };
  }

  async #stored(self: NodeId, location: StoreLocation): Promise<KeyOptions> {
    const { disk } = this.#lifetime.host;
    if (this.#hasFiles) {
      const joined = await readJoinedKey(disk, location.path);
      const next = await readJoinedKey(disk, location.path, NEXT_KEY_FILE);
      if (next !== undefined) this.#next.set(self, next);
      if (joined !== undefined) {
        await eraseReplacedKeys(disk, location);
        return this.#optionsOf(self, joined);
      }
      // The store of a replica that has joined is reported as missing, rather than its key.
      if (!this.#isFounderKey(self)) await volumes.on(disk).use(location, undefined, () => {});
    }
    return { keys: keysFor(this.#founders, 'replicas', self) };
  }

  #optionsOf(self: NodeId, { key, secret }: JoinedKey): KeyOptions {
    return {
      keys: { ...this.#founders, privateKeys: secret === undefined ? [] : [named(self, secret)] },
      joinedKey: key,
    };
  }

  #isFounderKey(self: NodeId): boolean {
    return this.#founders.privateKeys.some(({ name }) => name === self);
  }

  /** Troupe does not know where the application keeps the founders' keys. */
  #warnOfKeyFile(member: NodeId): void {
    const { host, name } = this.#lifetime;
    if (this.#hasFiles && this.#isFounderKey(member))
      host.log.warn(
        { name, member },
        `the key of a founder is being retired: delete ${member}.private.json once the change is complete`,
      );
  }
}
