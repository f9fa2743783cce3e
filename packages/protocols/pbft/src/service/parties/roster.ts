/** The public list of the parties of a group. Each party generates its own key, and publishes only its entry. */
import { diffieHellman, hash, type KeyObject } from 'node:crypto';
import { mustHaveOnly, optionInvalid } from '@troupe/actors';
import { CLIENT_SUFFIX } from '../../core/sealing.ts';
import { serviceError } from '../errors.ts';
import {
  checkKeySet,
  deriveKey,
  generateKeys,
  isName,
  isNamedKeys,
  type KeySet,
  type NamedKeys,
  publicKey,
} from '../keys.ts';
import { parseAddress } from '../links/transport.ts';
import { fieldsOf } from '../reports.ts';

/** The name and the public keys of a party. */
export interface RosterEntry extends NamedKeys {
  /** `HOST:PORT`, at which the others reach the party's replica. A party without an address is only a client. */
  readonly address?: string;
}

/** The backup from which all parties create a group. `createRosterFromBackup` and `troupe pbft roster --restore` add it. */
export interface RosterRestore {
  /** The SHA-256 digest of the machine's state. */
  readonly state: string;
  /** The position from which the group continues. */
  readonly index: number;
  readonly time: number;
  /** When the backup was taken and when the roster was built, in milliseconds since 1970. */
  readonly takenAt: number;
  readonly restoredAt: number;
}

/** The parties of a group. It contains no secret. */
export interface Roster {
  /** In the order in which they become the primary. */
  readonly replicas: readonly Required<RosterEntry>[];
  readonly clients: readonly NamedKeys[];
  readonly restore?: RosterRestore;
}

const REPLICAS_MIN = 4;
const NAME_LENGTH_MAX = 64;
const NAME_RULE = `at most ${NAME_LENGTH_MAX} letters, digits, "_", "." and "-", not ending in "${CLIENT_SUFFIX}"`;
const RESTORE_NUMBERS = ['index', 'time', 'takenAt', 'restoredAt'] as const;
/** Leaves enough safe integers for the restored group. */
const RESTORE_NUMBER_MAX = 7e12;

/**
 * Generates the keys of one party. `troupe pbft key` does the same, and writes them to files.
 *
 * @returns the public `entry` for the roster, and the private `key` for `start` or `attach`
 * @throws TROUPE_OPTION_INVALID
 */
export function generateParty(options: Pick<RosterEntry, 'name' | 'address'>): { entry: RosterEntry; key: NamedKeys } {
  mustHaveOnly('generateParty', options, ['name', 'address']);
  const { name, address } = options;
  if (!isPartyName(name)) throw optionInvalid('name', NAME_RULE, name);
  if (address !== undefined && parseAddress(address) === undefined)
    throw optionInvalid('address', 'HOST:PORT', address);
  const { replicas, privateKeys } = generateKeys({ nodes: [name], clients: [name + CLIENT_SUFFIX] });
  return { entry: { ...(replicas[0] as NamedKeys), ...(address && { address }) }, key: privateKeys[0] as NamedKeys };
}

/**
 * Builds a roster from the parties' entries. It sorts them by name, so every party gets the same result.
 *
 * @throws TROUPE_PBFT_ROSTER_INVALID
 */
export function createRoster(entries: readonly RosterEntry[]): Roster {
  if (!Array.isArray(entries) || !entries.every(isNamedKeys)) throw invalid('an entry lacks a valid name or key');
  const sorted = (entries as readonly RosterEntry[]).toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const keysOf = ({ name, signing, agreement }: NamedKeys): NamedKeys => ({ name, signing, agreement });
  const roster = {
    replicas: sorted.flatMap((each) => (each.address === undefined ? [] : { ...keysOf(each), address: each.address })),
    clients: sorted.flatMap((each) => (each.address === undefined ? keysOf(each) : [])),
  };
  checkRoster(roster);
  return roster;
}

/** @throws TROUPE_PBFT_ROSTER_INVALID */
export function checkRoster(roster: Roster): void {
  for (const list of ['replicas', 'clients'] as const)
    if (!Array.isArray(roster?.[list]) || !roster[list].every(isNamedKeys))
      throw invalid(`'${list}' is not a list of names and keys`);
  const { replicas, clients, restore } = roster;
  const entries = [...replicas, ...clients];
  if (replicas.length < REPLICAS_MIN)
    throw invalid(`it has ${replicas.length} entries with an address, and a group needs ${REPLICAS_MIN} replicas`);
  checkEntries(entries, replicas);
  mustDiffer(entries, 'name', ({ name }) => name.toLowerCase());
  mustDiffer(replicas, 'address', ({ address }) => address.toLowerCase());
  for (const use of ['signing', 'agreement'] as const)
    mustDiffer(entries, `${use} key`, (entry) => Buffer.from(entry[use], 'base64url').toString('hex'));
  if (restore !== undefined && !isRestore(restore)) throw invalid("'restore' is malformed");
}

/** @param replicas the entries that need an address @throws TROUPE_PBFT_ROSTER_INVALID */
export function checkEntries(entries: readonly RosterEntry[], replicas: readonly RosterEntry[]): void {
  if (!entries.every(isNamedKeys)) throw invalid('an entry lacks a valid name or key');
  for (const { name, address } of replicas)
    if (parseAddress(address) === undefined) throw invalid(`the address of ${name} is not HOST:PORT`);
  const anyKey = deriveKey('', '', 'agreement');
  for (const entry of entries) {
    if (!isPartyName(entry.name)) throw invalid(`the name ${entry.name} must have ${NAME_RULE}`);
    if (!canAgree(entry, anyKey)) throw invalid(`the agreement key of ${entry.name} is unusable`);
  }
}

/**
 * Identifies a group by its replicas' keys and its initial state. Addresses and clients can change without affecting it.
 * Every PBFT frame contains it, so that a faulty party cannot replay the frames of the group before a restore.
 */
export function rosterId({ replicas, restore }: Roster): string {
  const keys = replicas.map(({ name, signing, agreement }) => [name, signing, agreement]);
  const origin = restore && [restore.state, ...RESTORE_NUMBERS.map((name) => restore[name])];
  return hash('sha256', JSON.stringify([keys, origin]), 'base64url').slice(0, 32);
}

/** Returns the name in a party's requests. The protocol keeps the names of replicas and of clients apart. */
export function clientNameOf({ replicas }: Roster, party: string): string {
  return replicas.some(({ name }) => name === party) ? party + CLIENT_SUFFIX : party;
}

/** Returns the replicas by the names in their parties' requests. */
export const replicasByClient = (replicas: readonly string[]): Map<string, string> =>
  new Map(replicas.map((name) => [name + CLIENT_SUFFIX, name]));

/**
 * Returns the key set of one party. Each replica is also a client, with the same keys.
 *
 * @throws TROUPE_PBFT_ROSTER_INVALID, TROUPE_PBFT_KEYS_INVALID, TROUPE_PBFT_KEYS_FOREIGN
 */
export function keySetOf(roster: Roster, key: NamedKeys): KeySet {
  checkRoster(roster);
  // The value is not shown, because it may contain a private key.
  if (!isNamedKeys(key)) throw serviceError('TROUPE_PBFT_KEYS_INVALID', "Expected 'key' to be the result of readKey.");
  const { replicas, clients } = roster;
  try {
    checkKeySet({ replicas, clients, privateKeys: [key] });
  } catch {
    const message = `The roster has no entry with the name and the key of '${key.name}'. Check both files.`;
    throw serviceError('TROUPE_PBFT_KEYS_FOREIGN', message, { name: key.name });
  }
  const asClient = (keys: NamedKeys): NamedKeys => ({ ...keys, name: clientNameOf(roster, keys.name) });
  return { replicas, clients: [...replicas.map(asClient), ...clients], privateKeys: [key, asClient(key)] };
}

const isPartyName = (name: string): boolean =>
  isName(name) && name.length <= NAME_LENGTH_MAX && !name.toLowerCase().endsWith(CLIENT_SUFFIX);

function isRestore(restore: unknown): boolean {
  const fields = fieldsOf(restore);
  const isInRange = (value: number): boolean => Number.isInteger(value) && value >= 0 && value <= RESTORE_NUMBER_MAX;
  return (
    /^[\da-f]{64}$/.test(`${fields['state']}`) && RESTORE_NUMBERS.every((name) => isInRange(fields[name] as number))
  );
}

/** A point of small order makes the key agreement fail with every private key, so any key serves for the test. */
function canAgree(entry: NamedKeys, privateKey: KeyObject): boolean {
  try {
    diffieHellman({ privateKey, publicKey: publicKey(entry, 'agreement') });
    return true;
  } catch {
    return false;
  }
}

function mustDiffer<T extends NamedKeys>(entries: readonly T[], field: string, valueIn: (entry: T) => string): void {
  for (const alike of Map.groupBy(entries, valueIn).values())
    if (alike.length > 1) throw invalid(`${alike.map(({ name }) => name).join(' and ')} have the same ${field}`);
}

function invalid(why: string): Error {
  return serviceError('TROUPE_PBFT_ROSTER_INVALID', `The roster is invalid: ${why}.`);
}
