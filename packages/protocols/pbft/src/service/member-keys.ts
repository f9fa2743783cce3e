/**
 * The keys of replicas that join. Each makes its own, and only the public part enters the log. The private part is a file
 * in its store, which is erased when the key is retired. A quorum of retired keys could mislead a client of their epoch.
 */
import { hash } from 'node:crypto';
import { join } from 'node:path';
import type { Disk } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import type { StoreLocation } from '@troupe/service-kit';
import { replacedDirectoryOf } from '@troupe/service-kit/internal';
import { epochOf, type Membership } from '../core/membership.ts';
import type { Credential } from '../core/options.ts';
import type { Cryptography, PbftSettings } from '../index.ts';
import { cryptographyOf, unboundVerifier } from './cryptography.ts';
import { serviceError } from './errors.ts';
import { deriveKeys, isNamedKeys, type KeySet, type NamedKeys } from './keys.ts';

/** Both parts are the signing key and the agreement key, joined by a dot. */
export interface JoinedKey {
  readonly key: string;
  /** Absent once the key has been erased. */
  readonly secret?: string;
}

const KEY_FILE = 'key.json';
/** The key of the store that is going to replace this one. */
export const NEXT_KEY_FILE = 'next-key.json';
const VERSION = 1;

export const textOf = ({ signing, agreement }: NamedKeys): string => `${signing}.${agreement}`;

export function named(name: string, text: string): NamedKeys {
  const [signing = '', agreement = ''] = text.split('.');
  return { name, signing, agreement };
}

export function newKey(secret: string): Required<JoinedKey> {
  const { replicas, privateKeys } = deriveKeys({ nodes: ['replica'] }, secret);
  return { key: textOf(replicas[0] as NamedKeys), secret: textOf(privateKeys[0] as NamedKeys) };
}

/** Returns the founders' key set with the replicas of an epoch. */
export function keysIn({ replicas, clients, privateKeys }: KeySet, members: Membership | undefined): KeySet {
  const listed = members?.nodes.map((node, at) => named(node, members.keys[at] as string));
  return { replicas: listed ?? replicas, clients, privateKeys };
}

/** Returns the members from which a client starts, unless they are the founders. */
export function trustedMembers({ current }: KeySet): Membership | undefined {
  if (current === undefined) return undefined;
  const { epoch, faults, replicas } = current;
  return { epoch, faults, nodes: replicas.map(({ name }) => name as NodeId), keys: replicas.map(textOf) };
}

/** @param keys has the replica's private key, unless that has been erased */
export function credentialOf(self: NodeId, keys: KeySet, joinedKey: string | undefined): Credential | null {
  if (joinedKey !== undefined) return { key: joinedKey, kind: keys.privateKeys.length > 0 ? 'joined' : 'erased' };
  const founder = keys?.replicas?.find(({ name }) => name === self);
  return founder === undefined ? null : { key: textOf(founder), kind: 'founder' };
}

/** Proves to a replica that a request comes from the process with its private key. */
export const operatorToken = ({ signing }: NamedKeys): string => hash('sha256', `troupe operator ${signing}`, 'base64');

/** An epoch may lack the replica, or list an earlier key of its name. Its handover is verified with that key. */
export function replicaCryptography(settings: PbftSettings): Cryptography {
  const { members, self, credential } = settings;
  const founders = settings.keys as KeySet;
  const listed = keysIn(founders, members);
  if (credential?.kind === 'erased') return { ...unboundVerifier(listed), sign: () => '', mac: () => '' };
  const own = credential ? [named(self, credential.key)] : founders.replicas.filter(({ name }) => name === self);
  const replicas = [...listed.replicas.filter(({ name }) => name !== self), ...own];
  return { ...cryptographyOf({ ...listed, replicas }, epochOf(settings)), ...unboundVerifier(listed) };
}

/** Returns undefined for the store of a founder. @throws (rejects) TROUPE_PBFT_KEYS_INVALID */
export async function readJoinedKey(
  disk: Disk,
  store: string,
  file: string = KEY_FILE,
): Promise<JoinedKey | undefined> {
  const path = join(store, file);
  const bytes = await disk.readFile(path);
  if (bytes === undefined) return undefined;
  try {
    const { version, key, secret = undefined } = JSON.parse(Buffer.from(bytes).toString());
    if (version === VERSION && [key, secret ?? key].every((text) => isNamedKeys(named('replica', text))))
      return { key, secret };
  } catch {
    // The parser's message is not passed on, because it may quote a private key.
  }
  const message = `${path} is not a replica's key of version ${VERSION}. Restore the file, or call handle.replaceMember.`;
  throw serviceError('TROUPE_PBFT_KEYS_INVALID', message, { path });
}

export async function writeJoinedKey(
  disk: Disk,
  store: string,
  key: JoinedKey,
  file: string = KEY_FILE,
): Promise<void> {
  const path = join(store, file);
  await disk.writeFile(`${path}.part`, `${JSON.stringify({ version: VERSION, ...key })}\n`, { mode: 0o600 });
  await disk.rename(`${path}.part`, path);
  await disk.syncDirectory(store);
}

export async function eraseJoinedKey(disk: Disk, store: string): Promise<void> {
  const found = await readJoinedKey(disk, store);
  if (found?.secret !== undefined) await writeJoinedKey(disk, store, { key: found.key });
}

/** Deletes the keys in the former stores of a replica, which may be damaged. */
export async function eraseReplacedKeys(disk: Disk, location: StoreLocation): Promise<void> {
  const directory = replacedDirectoryOf(location);
  if (!(await disk.exists(directory))) return;
  for (const store of await disk.list(directory)) {
    if (store.replace(/-\d+$/, '') !== location.self) continue;
    for (const path of [KEY_FILE, NEXT_KEY_FILE].map((file) => join(directory, store, file))) {
      if (!(await disk.exists(path))) continue;
      await disk.remove(path);
      await disk.syncDirectory(join(directory, store));
    }
  }
}
