/** The actions of `troupe pbft` for parties that each make their own key. */
import { hash } from 'node:crypto';
import {
  agreedPoint,
  keySetOf,
  openAnyBackup,
  readEntry,
  rosterId,
  writeParty,
  writeRoster,
} from '@troupe/pbft/internal';
import {
  createRoster,
  createRosterFromBackup,
  type Roster,
  type RosterEntry,
  readKey,
  readRoster,
} from '@troupe/pbft/service';

/** The result of an action, as JSON and as lines of text. */
export type Output = readonly [data: object, lines: readonly string[]];

export async function makeKey(directory: string, party: Pick<RosterEntry, 'name' | 'address'>): Promise<Output> {
  const files = await writeParty(directory, party);
  return [{ files }, [`Wrote ${files[0]}. Keep it secret.`, `Wrote ${files[1]}. Send it to the other parties.`]];
}

export async function buildRoster(
  file: string,
  entries: readonly string[],
  backup: string | undefined,
): Promise<Output> {
  const parties = await Promise.all(entries.map(readEntry));
  await writeRoster(file, backup === undefined ? createRoster(parties) : await createRosterFromBackup(parties, backup));
  return summaryOf(file, await readRoster(file), [`Wrote ${file}`]);
}

export async function checkRoster(file: string, key: string | undefined, backup: string | undefined): Promise<Output> {
  const roster = await readRoster(file);
  if (key !== undefined) keySetOf(roster, await readKey(key));
  if (backup !== undefined) await agreedPoint(roster, await openAnyBackup(backup));
  const matches = [key, backup].flatMap((path) => (path === undefined ? [] : `${path} matches it.`));
  return summaryOf(file, roster, [`${file} is valid.`, ...matches]);
}

function summaryOf(file: string, roster: Roster, heading: readonly string[]): Output {
  const { replicas, clients, restore } = roster;
  const id = rosterId(roster);
  // Tools that distribute the file may reorder its fields. The id covers the replicas' keys and the backup.
  const addresses = replicas.map(({ address }) => address);
  const clientKeys = clients.map(({ name, signing, agreement }) => [name, signing, agreement]);
  const fingerprint = hash('sha256', JSON.stringify([id, addresses, clientKeys]));
  const faults = Math.floor((replicas.length - 1) / 3);
  const restored = restore && [
    `Restores index ${restore.index} and log time ${restore.time}, as of ${new Date(restore.restoredAt).toISOString()}.`,
  ];
  const lines = [
    ...heading,
    ...replicas.map(({ name, address }) => `  replica ${name} at ${address}`),
    ...clients.map(({ name }) => `  client  ${name}`),
    ...(restored ?? []),
    `The group ${id} tolerates ${faults} faulty of ${replicas.length} replicas.`,
    `Compare this fingerprint with every other party: ${fingerprint}`,
  ];
  return [{ file, id, fingerprint, faults, ...roster }, lines];
}
