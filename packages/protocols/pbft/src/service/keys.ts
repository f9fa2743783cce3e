/**
 * Key sets. Each replica and client has an Ed25519 key for signatures and an X25519 key from which it derives one MAC
 * key per peer. Keys are plain data (raw keys in base64url), so they can be stored as JSON and sent between threads.
 */
import { createPrivateKey, createPublicKey, hash, type KeyObject } from 'node:crypto';
import { mustHaveOnly, optionInvalid } from '@troupe/actors';
import { randomSecret } from '@troupe/service-kit';
import { serviceError } from './errors.ts';

/** The public or the private keys of one replica or client. */
export interface NamedKeys {
  readonly name: string;
  /** An Ed25519 key. */
  readonly signing: string;
  /** An X25519 key. */
  readonly agreement: string;
}

/** The public keys of a whole group, and the private keys that are available to this program. */
export interface KeySet {
  /** The founders. They identify the group, even after they have been removed. */
  readonly replicas: readonly NamedKeys[];
  readonly clients: readonly NamedKeys[];
  readonly privateKeys: readonly NamedKeys[];
  /** The replicas after a change of members, from `handle.currentKeys`. A handle then trusts no earlier key. */
  readonly current?: CurrentReplicas;
}

/** The replicas of a group after its members have changed `epoch` times. */
export interface CurrentReplicas {
  readonly epoch: number;
  /** How many of them may be faulty. */
  readonly faults: number;
  readonly replicas: readonly NamedKeys[];
}

/** The options of `generateKeys`. */
export interface GenerateKeysOptions {
  /** The names of the replicas. */
  readonly nodes: readonly string[];
  /** The names of the clients. Several handles can share one name. @default ['client'] */
  readonly clients?: readonly string[];
}

const CURVES = { signing: 'Ed25519', agreement: 'X25519' } as const;
type Use = keyof typeof CURVES;
const KEY_TYPES = { signing: 'ed25519', agreement: 'x25519' } as const;

/** Names are also file names, so they are limited to characters that every file system accepts. */
const NAME = /^\w[\w.-]{0,99}$/;
/** 32 bytes in base64url. */
const RAW_KEY = /^[\w-]{43}$/;

/**
 * Generates a new key set in memory. `writeKeys` stores it.
 *
 * @throws TROUPE_OPTION_INVALID
 */
export function generateKeys(options: GenerateKeysOptions): KeySet {
  return deriveKeys(options, randomSecret());
}

/** Like `generateKeys`, but derives every private key from a secret. @throws TROUPE_OPTION_INVALID */
export function deriveKeys(options: GenerateKeysOptions, secret: string): KeySet {
  mustHaveOnly('generateKeys', options, ['nodes', 'clients']);
  const { nodes, clients = ['client'] } = options;
  for (const [option, names] of Object.entries({ nodes, clients })) {
    if (!Array.isArray(names) || names.length === 0 || !names.every(isName))
      throw optionInvalid(option, 'a list of names made of letters, digits, "_", "." and "-"', names);
  }
  if (hasDuplicates([...nodes, ...clients]))
    throw optionInvalid('nodes and clients', 'distinct names', [...nodes, ...clients].join(', '));
  const privateKeys: NamedKeys[] = [];
  const generate = (name: string): NamedKeys => {
    const signing = deriveKey(secret, name, 'signing').export({ format: 'jwk' });
    const agreement = deriveKey(secret, name, 'agreement').export({ format: 'jwk' });
    privateKeys.push({ name, signing: signing.d as string, agreement: agreement.d as string });
    return { name, signing: signing.x as string, agreement: agreement.x as string };
  };
  return { replicas: nodes.map(generate), clients: clients.map(generate), privateKeys };
}

/** On both curves, any 32 random bytes are a private key. */
export function deriveKey(secret: string, name: string, use: Use): KeyObject {
  return fromRawKey(hash('sha256', `${secret} ${use} ${name}`, 'buffer'), use);
}

/**
 * Validates the shape of a key set, and checks that each private key matches its public key.
 *
 * @throws TROUPE_PBFT_KEYS_INVALID, TROUPE_PBFT_KEYS_FOREIGN
 */
export function checkKeySet(keys: KeySet): void {
  for (const list of ['replicas', 'clients', 'privateKeys'] as const) {
    if (!Array.isArray(keys?.[list]) || !keys[list].every(isNamedKeys))
      throw invalid(`'${list}' is not a list of named keys`);
  }
  if (hasDuplicates([...keys.replicas, ...keys.clients].map(({ name }) => name))) throw invalid('a name occurs twice');
  if (keys.current !== undefined && !isCurrent(keys.current)) throw invalid("'current' is not from handle.currentKeys");
  for (const own of keys.privateKeys) {
    const listed = publicKeysOf(keys, own.name);
    const matches = (use: Use): boolean =>
      listed !== undefined && createPublicKey(privateKey(own, use)).equals(publicKey(listed, use));
    if (matches('signing') && matches('agreement')) continue;
    throw serviceError(
      'TROUPE_PBFT_KEYS_FOREIGN',
      `The private key of '${own.name}' does not belong to this key set. Use key files that were generated together.`,
      { name: own.name },
    );
  }
}

/**
 * Returns the key set with the private keys of one replica or client only.
 *
 * @throws TROUPE_PBFT_KEYS_MISSING
 */
export function keysFor(keys: KeySet, role: 'replicas' | 'clients', name: string): KeySet {
  const own = keys.privateKeys.find((each) => each.name === name);
  if (own !== undefined && keys[role].some((each) => each.name === name)) return { ...keys, privateKeys: [own] };
  const known = keys[role].map((each) => each.name).join(', ');
  throw serviceError(
    'TROUPE_PBFT_KEYS_MISSING',
    `The key set has no private key for '${name}' among its ${role} (${known}). Add that key file, or use another name.`,
    { name },
  );
}

export function publicKeysOf({ replicas, clients }: KeySet, name: string): NamedKeys | undefined {
  return replicas.find((each) => each.name === name) ?? clients.find((each) => each.name === name);
}

export function publicKey(keys: NamedKeys, use: Use): KeyObject {
  return createPublicKey({ format: 'jwk', key: { kty: 'OKP', crv: CURVES[use], x: keys[use] } });
}

export function privateKey(own: NamedKeys, use: Use): KeyObject {
  return fromRawKey(Buffer.from(own[use], 'base64url'), use);
}

function fromRawKey(key: Buffer, use: Use): KeyObject {
  return createPrivateKey({ format: 'raw-private', asymmetricKeyType: KEY_TYPES[use], key });
}

export function isName(name: unknown): boolean {
  return typeof name === 'string' && NAME.test(name);
}

export function isNamedKeys(keys: Partial<NamedKeys> | null): boolean {
  return (
    isName(keys?.name) && [keys?.signing, keys?.agreement].every((key) => typeof key === 'string' && RAW_KEY.test(key))
  );
}

function isCurrent(current: CurrentReplicas | null): boolean {
  const { epoch, faults, replicas } = current ?? ({} as CurrentReplicas);
  if (![epoch, faults].every((count) => Number.isSafeInteger(count) && count > 0)) return false;
  if (!Array.isArray(replicas) || !replicas.every(isNamedKeys)) return false;
  return replicas.length > 3 * faults && !hasDuplicates(replicas.map(({ name }) => name));
}

/** Ignores case, as some file systems do. */
export function hasDuplicates(names: readonly string[]): boolean {
  return new Set(names.map((name) => name.toLowerCase())).size < names.length;
}

function invalid(why: string): Error {
  const message = `The key set is malformed: ${why}. Use the result of generateKeys or readKeys.`;
  return serviceError('TROUPE_PBFT_KEYS_INVALID', message);
}

/** Returns the sentence of an error message that explains how to create a key set. A separate install has no CLI. */
export function keysAdvice(nodes: readonly string[]): string {
  return `Create a new key set once, with \`await writeKeys(directory, generateKeys({ nodes: ${JSON.stringify(nodes)} }))\` or, if the package troupe is installed, with \`npx troupe pbft keygen\`. Then pass \`keys: await readKeys(directory)\`.`;
}
