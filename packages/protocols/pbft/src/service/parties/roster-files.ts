/** The files of a party and of a roster. Each names its format, so that a private key is never taken for an entry. */
import { basename, dirname } from 'node:path';
import { serviceError } from '../errors.ts';
import { readKeyFile, writeKeyFiles } from '../key-files.ts';
import { isNamedKeys, type NamedKeys } from '../keys.ts';
import { fieldsOf } from '../reports.ts';
import { checkEntries, checkRoster, generateParty, type Roster, type RosterEntry } from './roster.ts';

const FORMATS = { key: 'troupe-pbft-private-key', entry: 'troupe-pbft-entry', roster: 'troupe-pbft-roster' } as const;
const CLIENT_FIELDS = ['name', 'signing', 'agreement'];
const REPLICA_FIELDS = [...CLIENT_FIELDS, 'address'];

/**
 * Reads and validates the file that `troupe pbft roster` wrote. An unknown field causes a process warning.
 *
 * @throws (rejects) TROUPE_PBFT_KEYS_MISSING, TROUPE_PBFT_KEYS_INVALID, TROUPE_PBFT_ROSTER_INVALID
 */
export async function readRoster(file: string): Promise<Roster> {
  const { replicas, clients, restore, ...others } = await read<Roster>(file, 'roster');
  const roster = { replicas, clients, ...(restore !== undefined && { restore }) };
  const unknown = [
    ...unknownFields(others, []),
    ...unknownFields(replicas, REPLICA_FIELDS),
    ...unknownFields(clients, CLIENT_FIELDS),
  ];
  validate(file, unknown, () => checkRoster(roster));
  return roster;
}

/**
 * Reads a party's private key from the file `NAME.private.json` that `troupe pbft key` wrote.
 *
 * @throws (rejects) TROUPE_PBFT_KEYS_MISSING, TROUPE_PBFT_KEYS_INVALID
 */
export async function readKey(file: string): Promise<NamedKeys> {
  const { name, signing, agreement } = await read<NamedKeys>(file, 'key');
  const key = { name, signing, agreement };
  if (isNamedKeys(key)) return key;
  throw serviceError('TROUPE_PBFT_KEYS_INVALID', `${file} lacks a valid name or key. Restore the original file.`, {
    path: file,
  });
}

/** Reads and validates a party's public entry. */
export async function readEntry(file: string): Promise<RosterEntry> {
  const entry = await read<RosterEntry>(file, 'entry');
  validate(file, unknownFields(entry, REPLICA_FIELDS), () => checkEntries([entry], 'address' in entry ? [entry] : []));
  return entry;
}

/** Generates a party's keys, and returns the paths of the private and the public file. */
export function writeParty(directory: string, options: Pick<RosterEntry, 'name' | 'address'>): Promise<string[]> {
  const { entry, key } = generateParty(options);
  return writeKeyFiles(directory, [
    { name: `${key.name}.private.json`, isPrivate: true, content: { format: FORMATS.key, ...key } },
    { name: `${key.name}.public.json`, isPrivate: false, content: { format: FORMATS.entry, ...entry } },
  ]);
}

/** Writes a roster to a new file. */
export async function writeRoster(file: string, roster: Roster): Promise<void> {
  checkRoster(roster);
  const content = { format: FORMATS.roster, ...roster };
  await writeKeyFiles(dirname(file), [{ name: basename(file), isPrivate: false, content }]);
}

/** Lists the other fields of an object, or of the objects in an array. */
function unknownFields(objects: unknown, known: readonly string[]): string[] {
  const fields = [objects].flat().flatMap((each) => Object.keys(fieldsOf(each)));
  return fields.filter((field) => !['version', 'format', ...known].includes(field));
}

/** An unknown field alone is no error, because files with notes in them have always been accepted. */
function validate(path: string, unknown: readonly string[], check: () => void): void {
  const names = [...new Set(unknown)].map((name) => JSON.stringify(name)).join(', ');
  const note = names && ` Unknown fields are ignored: ${names}. Check their spelling.`;
  try {
    check();
  } catch (error) {
    throw serviceError('TROUPE_PBFT_ROSTER_INVALID', `${path}: ${(error as Error).message}${note}`, { path });
  }
  if (note !== '') process.emitWarning(`${path}:${note}`);
}

async function read<T>(path: string, kind: keyof typeof FORMATS): Promise<T> {
  const content = await readKeyFile<T & { readonly format?: unknown }>(path, kind === 'roster' ? 'roster' : 'key');
  if (content.format === FORMATS[kind]) return content;
  const advice = content.format === FORMATS.key ? 'It is a private key, so do not share it.' : 'Check the path.';
  throw serviceError('TROUPE_PBFT_KEYS_INVALID', `${path} is not a ${FORMATS[kind]} file. ${advice}`, { path });
}
