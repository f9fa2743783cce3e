/** The files of a party and of a roster. Each names its format, so that a private key is never taken for an entry. */
import { basename, dirname } from 'node:path';
import { serviceError } from '../errors.ts';
import { readKeyFile, writeKeyFiles } from '../key-files.ts';
import type { NamedKeys } from '../keys.ts';
import { checkRoster, generateParty, type Roster, type RosterEntry } from './roster.ts';

const FORMATS = { key: 'troupe-pbft-private-key', entry: 'troupe-pbft-entry', roster: 'troupe-pbft-roster' } as const;

/**
 * Reads and validates the file that `troupe pbft roster` wrote.
 *
 * @throws (rejects) TROUPE_PBFT_KEYS_MISSING, TROUPE_PBFT_KEYS_INVALID, TROUPE_PBFT_ROSTER_INVALID
 */
export async function readRoster(file: string): Promise<Roster> {
  const { replicas, clients, restore } = await read<Roster>(file, 'roster');
  const roster = { replicas, clients, ...(restore !== undefined && { restore }) };
  checkRoster(roster);
  return roster;
}

/**
 * Reads a party's private key from the file `NAME.private.json` that `troupe pbft key` wrote.
 *
 * @throws (rejects) TROUPE_PBFT_KEYS_MISSING, TROUPE_PBFT_KEYS_INVALID
 */
export async function readKey(file: string): Promise<NamedKeys> {
  const { name, signing, agreement } = await read<NamedKeys>(file, 'key');
  return { name, signing, agreement };
}

/** Reads a party's public entry. `createRoster` validates it. */
export function readEntry(file: string): Promise<RosterEntry> {
  return read(file, 'entry');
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

async function read<T>(path: string, kind: keyof typeof FORMATS): Promise<T> {
  const content = await readKeyFile<T & { readonly format?: unknown }>(path, kind === 'roster' ? 'roster' : 'key');
  if (content.format === FORMATS[kind]) return content;
  const advice = content.format === FORMATS.key ? 'It is a private key, so do not share it.' : 'Check the path.';
  throw serviceError('TROUPE_PBFT_KEYS_INVALID', `${path} is not a ${FORMATS[kind]} file. ${advice}`, { path });
}
