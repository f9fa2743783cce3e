/** Makes a copy of a disk that every other member can recognize as old. The manual promises nothing for other copies. */
import type { DiskCopy, SimulatedDisk } from '@troupe/sim';
import type { World } from './clients.ts';

/** The part of a store's `group.json` that shows how far each member has got. */
interface GroupRecord {
  readonly owner: string;
  readonly runs: readonly { readonly count: number }[];
  readonly progress: readonly (readonly [member: string, stamp: { readonly count: number }])[];
}

const RECORD_FILE = 'group.json';
const POLL_TICKS = 300;
/** Without faults, all members must have recorded a restart within this time. */
const RECORD_TICKS = 10_000;

const groupOf = ({ owner }: GroupRecord): string => owner.slice(0, owner.lastIndexOf('/'));

/** Copies the disk during a restart, and resolves when the other processes have durably recorded that restart. */
export async function olderCopy(world: World, processes: readonly string[], copied: string): Promise<DiskCopy> {
  world.kill(copied);
  const copy = world.disk(copied).copy();
  const own = await recordsIn(world.disk(copied), '/data', false);
  await world.start(copied);
  const counts = new Map(own.map((record) => [groupOf(record), record.runs.at(-1)?.count ?? 0]));
  const hasRecorded = async (process: string): Promise<boolean> => {
    const records = await recordsIn(world.disk(process), '/data', true).catch(() => []);
    const isLater = (record: GroupRecord): boolean =>
      (new Map(record.progress).get(copied)?.count ?? 0) > (counts.get(groupOf(record)) ?? 0);
    return records.length >= Math.max(1, own.length) && records.every(isLater);
  };
  let since = world.now;
  for (const process of processes)
    while (process !== copied && world.now - since < RECORD_TICKS && !(await hasRecorded(process))) {
      if (!world.isHealed) since = world.now;
      await world.sleep(POLL_TICKS);
    }
  return copy;
}

/** @param syncs whether a power loss must not undo what has been read */
async function recordsIn(disk: SimulatedDisk, path: string, syncs: boolean): Promise<GroupRecord[]> {
  const names = await disk.list(path);
  if (!names.includes(RECORD_FILE))
    return (await Promise.all(names.map((name) => recordsIn(disk, `${path}/${name}`, syncs)))).flat();
  const read = async (): Promise<string> => new TextDecoder().decode(await disk.readFile(`${path}/${RECORD_FILE}`));
  const text = await read();
  if (syncs) await disk.syncDirectory(path);
  return !syncs || (await read()) === text ? [JSON.parse(text).record] : [];
}
