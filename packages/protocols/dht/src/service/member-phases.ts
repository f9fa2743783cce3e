/** Tracks the controller's work on each local member. The ring, not this table, decides which members a store has. */
import { assert } from '@troupe/protocol';

/**
 * - `steady`: no change is in progress. The member may be running or absent.
 * - `interrupted`: an earlier process did not finish the member's `join`.
 * - `joining`: the member's join marker is being written.
 * - `retiring`: the member is being stopped. A committed ring can cause this in any phase.
 */
type Phase = 'steady' | 'interrupted' | 'joining' | 'retiring';

const NEXT_PHASES: Readonly<Record<Phase, readonly Phase[]>> = {
  steady: ['interrupted', 'joining', 'retiring'],
  interrupted: ['steady', 'retiring'],
  joining: ['steady', 'retiring'],
  retiring: ['steady', 'retiring'],
};

export class MemberPhases {
  /** The members that are not steady. Only a retiring member has `done`. */
  readonly #members = new Map<string, { readonly phase: Phase; readonly done: Promise<void> | undefined }>();

  of(id: string): Phase {
    return this.#members.get(id)?.phase ?? 'steady';
  }

  get retirements(): (Promise<void> | undefined)[] {
    return [...this.#members.keys()].map((id) => this.retirement(id));
  }

  retirement(id: string): Promise<void> | undefined {
    return this.#members.get(id)?.done;
  }

  markInterrupted(id: string): void {
    this.#become(id, 'interrupted');
  }

  /** @returns whether the member's join had been interrupted */
  clearInterrupted(id: string): boolean {
    if (this.of(id) !== 'interrupted') return false;
    this.#become(id, 'steady');
    return true;
  }

  beginJoin(id: string): void {
    this.#become(id, 'joining');
  }

  endJoin(id: string): void {
    if (this.of(id) === 'joining') this.#become(id, 'steady');
  }

  /** The member is retiring until the work of its latest retirement has finished. The work must not reject. */
  retire(id: string, work: Promise<void>): Promise<void> {
    const done: Promise<void> = work.then(() => {
      if (this.retirement(id) === done) this.#become(id, 'steady');
    });
    this.#become(id, 'retiring', done);
    return done;
  }

  #become(id: string, phase: Phase, done?: Promise<void>): void {
    const from = this.of(id);
    assert(NEXT_PHASES[from].includes(phase), "a valid change of a member's phase", { id, from, to: phase });
    if (phase === 'steady') this.#members.delete(id);
    else this.#members.set(id, { phase, done });
  }
}
