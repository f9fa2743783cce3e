/**
 * Keeps commands that add data away from a group whose members are out of memory. While a member's alarm is raised, the
 * client shows it each command before the first attempt. A rejected command never enters the log, so all replicas still
 * apply the same commands, whatever their release.
 */
import type { Lifetime } from '@troupe/service-kit';
import { memoryFull, watchMemoryAlarms } from '@troupe/service-kit/internal';
import type { PendingCall } from '../client/pending-call.ts';
import { askCheck, type CheckedMember } from './check-messages.ts';

/** How many members of a group may lie. */
export interface Faults {
  readonly faults: number;
}

const BATCH = { calls: 1_024, bytes: 1 << 20 } as const;
/** A member that hangs must not stop the group, so it admits one batch for each timeout. */
const ASK = { timeout: 1_000 } as const;

/** @internal The memory alarms of a group, as one handle sees them. */
export class Admission {
  readonly #lifetime: Lifetime;
  readonly #group: Faults;
  readonly #screened = new WeakSet<PendingCall>();
  /** The members that are out of memory, without those whose machine rejects nothing. */
  #alarms = new Map<string, CheckedMember>();
  #isScreening = false;

  constructor(lifetime: Lifetime, protocol: string, faults: Faults) {
    const { host, name: group } = lifetime;
    this.#lifetime = lifetime;
    this.#group = faults;
    lifetime.onClose(
      watchMemoryAlarms<CheckedMember>(host, { protocol, group }, (alarms) => {
        this.#alarms = alarms;
      }),
    );
  }

  get isActive(): boolean {
    return this.#alarms.size > this.#group.faults;
  }

  /** Returns how many of the first calls may be sent. It screens the next ones, and then calls `resume`. */
  admitted(calls: readonly PendingCall[], resume: () => void): number {
    if (!this.isActive) return calls.length;
    const first = calls.findIndex((call) => this.#isUndecided(call));
    if (first === -1) return calls.length;
    if (!this.#isScreening) void this.#screen(calls.slice(first, first + BATCH.calls)).then(resume);
    return first;
  }

  /** Resolves with an error for each command that must be rejected. Never rejects. */
  async rejectionsOf(commands: readonly unknown[]): Promise<(Error | undefined)[]> {
    const { host, name } = this.#lifetime;
    const answers = await Promise.all(
      [...this.#alarms].map(async ([id, member]) => {
        const reply = await askCheck(host, member, { kind: 'screen-commands', commands }, ASK);
        const rejected = reply?.kind === 'screened' ? reply.rejected : undefined;
        if (rejected === null) this.#alarms.delete(id);
        return { id, rejected };
      }),
    );
    return commands.map((_, at) => {
      const members = answers.flatMap(({ id, rejected }) => (rejected?.[at] === true ? [id] : []));
      return members.length > this.#group.faults ? memoryFull(name, members) : undefined;
    });
  }

  /** A command that has been sent may be in the log, so it is never rejected. */
  #isUndecided(call: PendingCall): boolean {
    return !call.isSettled && call.session === undefined && !call.mayHaveEffect && !this.#screened.has(call);
  }

  async #screen(next: readonly PendingCall[]): Promise<void> {
    let bytes = 0;
    const calls = next.filter((call, at) => (bytes += call.bytes) <= BATCH.bytes || at === 0);
    this.#isScreening = true;
    const errors = await this.rejectionsOf(calls.map(({ data }) => data));
    this.#isScreening = false;
    for (const [at, call] of calls.entries()) {
      // If the alarm has ended meanwhile, the call has been sent.
      if (errors[at] !== undefined && this.#isUndecided(call)) call.fail(errors[at]);
      this.#screened.add(call);
    }
  }
}
