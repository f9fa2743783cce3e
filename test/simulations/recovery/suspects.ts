/** Follows the manual's rules for steps that crash, in one process whose runs all resume as it starts. */
import type { Run } from '../model/run.ts';
import type { Attempt, Job } from './jobs.ts';

const DELAY = 3_000;
const PROBATION = 30_000;
/** The manual's bound for the time in which a run notices a crash. */
export const WATCHDOG = 10_000;

type Certainty = 'certainly' | 'possibly';

export class Suspects {
  readonly parked: Set<Job> = new Set();
  readonly #run: Run;
  /** The crashes in a row of each job's current attempt. */
  readonly #crashes = new Map<Job, number>();
  readonly #possiblyParked: Job[] = [];

  constructor(run: Run) {
    this.#run = run;
  }

  get waiting(): Job[] {
    return [...this.#crashes].flatMap(([job, crashes]) => (crashes >= 2 ? [job] : []));
  }

  /** Whether the run of an attempt may not have noticed yet that it has passed its probation. */
  isUndecided({ startedAt, outcome }: Attempt): boolean {
    const elapsed = this.#run.world.now - startedAt;
    return outcome === undefined && elapsed > PROBATION - 100 && elapsed < PROBATION + WATCHDOG + 100;
  }

  /** Checks the incarnation that began at `start` and is about to end, and counts its crash. */
  onExit(jobs: readonly Job[], start: number, isCrash: boolean): void {
    const { now } = this.#run.world;
    const alone = this.#checkGroups(start);
    for (const job of jobs) {
      const own = job.attempts.filter(({ startedAt }) => startedAt >= start);
      const [first, last] = [own[0], own.at(-1)];
      if (job.cancelledAt !== undefined || (first && (first.outcome || now - first.startedAt > PROBATION)))
        this.#crashes.delete(job);
      if (!isCrash || last === undefined || last.outcome !== undefined) continue;
      const crashes = (this.#crashes.get(job) ?? 0) + 1;
      this.#crashes.set(job, crashes);
      if (crashes < 4 || !alone.has(job)) continue;
      if (alone.get(job) === 'certainly') this.#park(job);
      else this.#possiblyParked.push(job);
    }
  }

  /** Follows the service where parking a run and repeating its step are both correct. */
  onParkedRuns(listed: readonly { readonly id: string }[]): void {
    for (const job of this.#possiblyParked.splice(0)) if (listed.some(({ id }) => id === job.id)) this.#park(job);
  }

  #park(job: Job): void {
    this.#crashes.delete(job);
    this.parked.add(job);
  }

  /** Returns the suspects that ran alone. */
  #checkGroups(start: number): Map<Job, Certainty> {
    const run = this.#run;
    const alone = new Map<Job, Certainty>();
    const attemptOf = (job: Job): Attempt | undefined => job.attempts.find(({ startedAt }) => startedAt >= start);
    const crashesOf = (job: Job): number => this.#crashes.get(job) as number;
    let { waiting } = this;
    for (let time = start + DELAY; waiting.length > 0 && time < run.world.now;) {
      // A suspect that is cancelled in this instant may still count towards the half, and may be chosen for it.
      const leaving = waiting.filter((job) => job.cancelledAt === time && (attemptOf(job)?.startedAt ?? time) === time);
      waiting = waiting.filter(
        (job) => !leaving.includes(job) && ((job.cancelledAt ?? Infinity) > time || attemptOf(job)),
      );
      const group = waiting.filter((job) => attemptOf(job)?.startedAt === time);
      const likeliest = waiting.map(crashesOf).filter((each, _, all) => each === Math.max(...all));
      const margin = leaving.filter((job) => crashesOf(job) === likeliest[0]).length;
      const least = Math.max(1, Math.ceil((likeliest.length - margin) / 2));
      const most = Math.ceil((likeliest.length + margin) / 2);
      run.expect(
        `the crashes of the suspects that start at ${time}`,
        group.map(crashesOf),
        likeliest.slice(0, Math.min(Math.max(group.length, least), most)),
      );
      if (group.length === 0) break;
      if (group.length === 1) alone.set(group[0] as Job, most === 1 ? 'certainly' : 'possibly');
      waiting = waiting.filter((job) => !group.includes(job));
      time = Math.min(time + PROBATION, Math.max(...group.map((job) => attemptOf(job)?.endedAt as number)));
    }
    run.expect('the suspects that start before their turn', waiting.filter(attemptOf), []);
    return alone;
  }
}
