/** The disks, the network and the receptionist that the processes of one episode share. */
import type { System } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import { type VolumeErrors, Volumes } from '@troupe/service-kit';
import type { Run } from '../model/run.ts';
import { Drive } from './drive.ts';
import { LightProcess } from './light-process.ts';

/** The simulated processes that stay down, and lend their disks. */
export const NAMES = [...'bcde'] as [NodeId, NodeId, NodeId, NodeId];

export const CODES = {
  missing: 'TROUPE_RAFT_STORE_MISSING',
  missingAdvice: 'Set storage.create.',
  exists: 'TROUPE_RAFT_STORE_EXISTS',
  foreign: 'TROUPE_RAFT_FOREIGN_STORE',
  closed: 'TROUPE_SERVICE_CLOSED',
  final: ['TROUPE_GROUP_MISMATCH'],
} as const satisfies VolumeErrors;
export const volumes: Volumes = new Volumes(CODES);

export interface Offer {
  readonly key: string;
  readonly process: LightProcess;
  /** Whether other processes may send to the actor. */
  readonly isAllowed: boolean;
  readonly ref: { readonly name?: string; readonly ask: Record<string, (argument?: unknown) => Promise<unknown>> };
}

export class Site {
  readonly run: Run;
  readonly system: System;
  readonly processes: Set<LightProcess> = new Set();
  readonly offers: Set<Offer> = new Set();
  /** The values of the kit's thresholds in this episode, by the last part of their names. */
  readonly thresholds: Readonly<
    Record<'entryBytesMax' | 'slackBytes' | 'excessBytesMax' | 'chunkBytes' | 'writeBytes' | 'keysPerRead', number>
  >;
  /** A process that exchanges no messages with the others. Their receptionists may still list it. */
  isolated: { readonly name: string; readonly isListed: boolean } | undefined = undefined;
  readonly #drives = new Map<string, Drive>();

  constructor(run: Run, system: System) {
    this.run = run;
    this.system = system;
    this.thresholds = {
      entryBytesMax: run.pick('entry bytes', [4_096, 64, 7]),
      slackBytes: run.pick('slack bytes', [300, 1]),
      excessBytesMax: run.pick('excess bytes', [400, 1]),
      chunkBytes: run.pick('chunk bytes', [128, 32]),
      writeBytes: run.pick('write bytes', [4_096, 200, 1]),
      keysPerRead: run.pick('keys per read', [256, 3, 1]),
    };
  }

  drive(name: string = NAMES[0]): Drive {
    const drive = this.#drives.get(name) ?? new Drive(this.run, name);
    this.#drives.set(name, drive);
    return drive;
  }

  /** Starts a process. Without a name, it is in no cluster. */
  launch(name?: string): LightProcess {
    return new LightProcess(this, name, this.drive(NAMES.find((each) => each === name)));
  }

  connects(from: string | undefined, to: string | undefined): boolean {
    return this.isolated === undefined || (from === this.isolated.name) === (to === this.isolated.name);
  }

  /** Lets every watch see a change of the offers or of the network. */
  notify(): void {
    for (const { watches } of this.processes) for (const update of watches) update();
  }

  /** Records an operation of an episode. */
  note(label: string, details?: unknown): void {
    this.run.note(details === undefined ? label : `${label} ${JSON.stringify(details)}`);
    this.run.world.completed();
  }

  sleep(ticks: number): Promise<void> {
    return this.run.world.sleep(ticks);
  }
}
