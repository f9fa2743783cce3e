/** The directory of one member: what its documented files contain, and what an operator can do to it. */
import { crc32 } from 'node:zlib';
import type { NodeId } from '@troupe/protocol';
import { type GroupRecord, RECORD_FILE } from '@troupe/service-kit/internal';
import type { DiskCopy } from '@troupe/sim';
import type { Run } from '../../model/run.ts';
import type { Drive } from '../drive.ts';
import { CODES } from '../site.ts';
import { CORRUPT } from './service.ts';

export type Stamp = GroupRecord['runs'][number];

export const OUTDATED = 'TROUPE_GROUP_STORE_OUTDATED';

/** The files of a store at one moment. */
export interface Stored {
  readonly self: NodeId;
  readonly origin: string | undefined;
  readonly record: GroupRecord | undefined;
  readonly hasDamagedRecord: boolean;
  /** The position of the group when release 0.2 created the store for a join. */
  readonly joinedAfter: number | undefined;
  /** Why the member cannot load the volume. */
  readonly loadError: string | undefined;
}

export const lastStamp = ({ record }: Stored): Stamp | undefined => record?.runs.at(-1);
export const remembered = ({ record }: Stored, member: NodeId): Stamp | undefined =>
  new Map(record?.progress).get(member);
export const areForeign = (a: Stored, b: Stored): boolean => new Set([a.origin, b.origin, undefined]).size === 3;
export const showsAge = (store: Stored): boolean =>
  !store.hasDamagedRecord && (store.record ?? store.origin) !== undefined;

export function lacks({ record, joinedAfter = 0 }: Stored, stamp: Stamp | undefined): boolean {
  if (stamp === undefined || stamp.position < joinedAfter) return false;
  return stamp.count > Math.max(record?.base ?? 0, record?.runs.find(({ run }) => run === stamp.run)?.count ?? 0);
}

/** Returns the members that know a later state of a store. */
export function witnessesOf(store: Stored, others: readonly Stored[]): readonly NodeId[] {
  const witnesses = others.filter((other) => !areForeign(store, other) && lacks(store, remembered(other, store.self)));
  return store.record?.outdatedBy ?? witnesses.map(({ self }) => self);
}

/** A stamp makes every earlier copy recognizable, and keeps the earlier stamps. */
export function expectStamped(
  run: Run,
  before: Stored,
  after: Stored,
  position = lastStamp(before)?.position ?? 0,
): void {
  const [old, last, { runs = [], base } = {}] = [before.record?.runs ?? [], lastStamp(after), after.record];
  const all = [...old.filter((each) => each.run !== last?.run), last];
  const count = (old.at(-1)?.count ?? before.record?.base ?? 0) + 1;
  run.expect(`the new stamp of ${after.self}`, [last?.count, last?.position], [count, position]);
  run.expect('whether the history has become shorter', runs.length < old.length, false);
  run.expect(
    'the history',
    [base, runs],
    [all.at(-runs.length - 1)?.count ?? before.record?.base ?? 0, all.slice(-runs.length)],
  );
}

export type Mistake =
  | 'older copy'
  | 'lost'
  | 'corrupt'
  | 'damaged record'
  | 'copy from release 0.2'
  | 'joined in release 0.2'
  | 'foreign'
  | 'damaged origin'
  | 'bootstrapped'
  | 'bootstrapped elsewhere';

export const MISTAKES: readonly Mistake[] = [
  'older copy',
  'older copy',
  'older copy',
  'lost',
  'corrupt',
  'damaged record',
  'copy from release 0.2',
  'joined in release 0.2',
];

export class MemberStore {
  readonly self: NodeId;
  readonly path: string;
  readonly #run: Run;
  readonly #drive: Drive;
  readonly #copies: DiskCopy[] = [];
  readonly #damaged = new Set<string>();
  /** The store before the mistakes that have not been undone. */
  #right: DiskCopy | undefined;

  constructor(run: Run, drive: Drive, self: NodeId) {
    this.#run = run;
    this.#drive = drive;
    this.self = self;
    this.path = `/data/${self}`;
  }

  async create(origin: string | undefined): Promise<void> {
    await this.#drive.put(this.path, undefined);
    await this.#drive.disk.openVolume({ path: this.path, owner: `g/${this.self}`, create: true });
    await this.#put('origin', origin);
  }

  async read(): Promise<Stored> {
    const names = await this.#drive.disk.list(this.path);
    const [origin, text, joined] = await Promise.all(
      ['origin', RECORD_FILE, 'joined'].map((name) =>
        names.includes(name) ? this.#drive.read(`${this.path}/${name}`) : undefined,
      ),
    );
    const hasDamagedRecord = this.#damaged.has(text as string);
    const record: GroupRecord | undefined =
      text === undefined || hasDamagedRecord ? undefined : JSON.parse(text).record;
    return {
      self: this.self,
      origin: origin?.startsWith('\0') ? undefined : origin,
      record,
      hasDamagedRecord,
      joinedAfter: record?.runs.length || record?.base ? record.joinedAfter : Number(joined) || undefined,
      loadError: names.length === 0 ? CODES.missing : names.includes('corrupt') ? CORRUPT : undefined,
    };
  }

  /** Keeps a copy of a store that is in use. */
  copy(): void {
    this.#copies.push(this.#drive.disk.copy(this.path));
  }

  /** Mounts the store as it was before the last mistake. */
  undo(): void {
    if (this.#right !== undefined) this.#drive.disk.replace(this.#right);
    this.#right = undefined;
  }

  async suffer(mistake: Mistake): Promise<void> {
    const [run, { disk }, stored] = [this.#run, this.#drive, await this.read()];
    if (stored.loadError !== undefined) return;
    this.#right = disk.copy(this.path);
    if (mistake === 'older copy' || (mistake === 'foreign' && run.oneIn(2, 'older too')))
      disk.replace(run.pick('copy', this.#copies.slice(-3)));
    if (mistake === 'foreign') await this.#put('origin', `foreign ${run.nextId()}`);
    if (mistake === 'lost') await this.#drive.put(this.path, undefined);
    if (mistake === 'corrupt') await this.#put('corrupt', '');
    if (mistake === 'bootstrapped') await this.create(undefined);
    if (stored.record !== undefined) await this.#changeRecord(mistake, stored, stored.record);
  }

  async #changeRecord(mistake: Mistake, stored: Stored, record: GroupRecord): Promise<void> {
    const run = this.#run;
    const textOf = (changed: GroupRecord, fields = {}): string =>
      JSON.stringify({ version: 1, crc: crc32(JSON.stringify(changed)), record: changed, ...fields });
    if (mistake === 'damaged record') {
      const text = run.deal('damage', [
        '{',
        textOf(record, { version: 2 }),
        textOf(record, { crc: -1 }),
        textOf({ ...record, owner: 'g/z' }),
      ]);
      this.#damaged.add(text);
      await this.#put(RECORD_FILE, text);
    }
    if (mistake.endsWith('release 0.2') && stored.origin !== undefined) await this.#put(RECORD_FILE, undefined);
    if (mistake === 'joined in release 0.2')
      await this.#put('joined', `${run.pick('join', [run.nextId(), lastStamp(stored)?.position])}`);
    if (mistake === 'damaged origin' || mistake === 'bootstrapped elsewhere') await this.#put('origin', '\0\0');
    if (mistake === 'bootstrapped elsewhere') {
      const progress = record.progress
        .slice(run.choose('unknown', 3))
        .map(([id, stamp]) => [id, { ...stamp, run: 'elsewhere' }] as const);
      await this.#put(RECORD_FILE, textOf({ ...record, progress }));
    }
  }

  #put(name: string, text: string | undefined): Promise<void> {
    return this.#drive.put(`${this.path}/${name}`, text);
  }
}
