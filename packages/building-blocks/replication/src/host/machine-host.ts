/**
 * The work around the state of one member that is the same on Raft, Paxos, PBFT and a broadcast: its versions, the checks of
 * its replay and of its snapshots, and the one queue in which its state is scanned.
 */
import type { Context } from '@troupe/actors';
import { clientHost } from '@troupe/service-kit';
import { ScanQueue } from '@troupe/state-machine/internal';
import type { CheckReply, CheckRequest } from '../checks/check-messages.ts';
import { FALLBACK, type Work } from '../checks/fallback.ts';
import { codeAt, ReplayCheck } from '../checks/replay-check.ts';
import { type Restorable, RestoreCheck } from '../checks/restore-check.ts';
import { type StateHash, StateHasher } from '../checks/state-hasher.ts';
import { MemberVersions, type VersionSetup } from '../versions/member-versions.ts';
import type { VersionReport } from '../versions/version-report.ts';

/** @internal What differs between the engines. */
export interface Engine<Whole> extends VersionSetup {
  /** The names in `uses` that lead to a table. */
  readonly path?: readonly string[];
  /** Whether the machine supports several scans at a time. */
  readonly allowsOverlap: boolean;
  /** The position of the last command. */
  position(): number;
  /** Absent if the replay is not checked, as for a machine that runs none of the program's code. */
  readonly hash?: (() => Work<StateHash | undefined>) | undefined;
  readonly restorable: Restorable<Whole>;
  /** Replaces `hasReplayed` for the replay check. */
  readonly hasReplayedLog?: () => boolean;
  /** See `ReplaySetup.answeredUpTo`. */
  readonly answeredUpTo?: number | undefined;
}

/** @internal */
export class MachineHost<Whole = unknown> {
  readonly scans: ScanQueue;
  readonly versions: MemberVersions;
  readonly hasher: StateHasher | undefined;
  /** The two checks need a store and a hasher. */
  readonly restoreCheck: RestoreCheck<Whole> | undefined;
  readonly replay: ReplayCheck | undefined;
  /** The size of the latest periodic or restored snapshot. */
  snapshotBytes = 0;
  /** Whether a clean stop has begun. */
  isStopping = false;
  readonly #engine: Engine<Whole>;

  constructor(ctx: Context, engine: Engine<Whole>) {
    const { store, path = [], versions, position, hash, answeredUpTo } = engine;
    const nameOf = (value: string): string => [value, ...path].join('/');
    this.#engine = engine;
    this.scans = new ScanQueue(!engine.allowsOverlap);
    // It comes first, because the first write of the replay check would hide that the store is new. A part has no versions.
    this.versions = new MemberVersions(ctx, path.length > 0 ? { ...engine, store: undefined } : engine, this.scans);
    const hasher = (this.hasher = hash && new StateHasher({ clock: clientHost(ctx), position, hash }));
    if (store === undefined || hasher === undefined) return;
    this.restoreCheck = new RestoreCheck(ctx, store, engine.restorable, this, nameOf(FALLBACK));
    this.replay = new ReplayCheck(ctx, store, {
      name: nameOf('results'),
      state: { hasher, code: () => codeAt(versions, engine.state()) },
      hasReplayed: engine.hasReplayedLog ?? engine.hasReplayed,
      restoreCheck: this.restoreCheck as RestoreCheck,
      answeredUpTo,
    });
  }

  /** Call it after the commands of each position, with the hash of their results. @throws TROUPE_STATE_DIFFERS */
  onResult(hash: number): void {
    this.replay?.onResult(this.#engine.position(), hash);
  }

  /** Call it when a snapshot has ended. `replay.onSnapshot` belongs at its beginning. */
  onSnapshot(bytes: number): void {
    this.snapshotBytes = bytes || this.snapshotBytes;
    this.hasher?.onSnapshot(this.snapshotBytes);
  }

  /** Call it when the state and its position are those of a snapshot. */
  onRestored(bytes: number): void {
    this.snapshotBytes = bytes || this.snapshotBytes;
    this.scans.interrupt('all');
    this.hasher?.onRestored(this.snapshotBytes);
    this.replay?.onRestored(this.#engine.position());
  }

  /** Returns the reply to a request of its own, or else undefined. */
  answer(request: CheckRequest | undefined): CheckReply | VersionReport | undefined {
    this.isStopping ||= request?.kind === 'check-restore';
    return this.versions.answer(request) ?? this.replay?.answer(request);
  }

  /** @param failure what the core or its machine threw, if that has ended the member */
  stop(failure?: unknown): void {
    this.versions.stop(failure);
    this.replay?.stop();
  }
}
