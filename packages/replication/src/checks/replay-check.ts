/**
 * Checks that a replay of the log gives the results that the member computed the first time.
 *
 * The member sums the hashes of its results. It stores that sum for the position of each recent snapshot, where a replay
 * can begin, and for its latest position. Replies do not wait for that write, so a crash can leave the last results
 * unchecked. A change of code after a crash is therefore logged even if no result is known to differ.
 */
import { type Context, Refusal } from '@troupe/actors';
import { CoreProblems } from '@troupe/actors/internal';
import { type Cancel, clientHost } from '@troupe/service-kit';
import type { OpenStore } from '@troupe/service-kit/internal';
import { plainFromBytes, plainToBytes } from '@troupe/state-machine';
import { hooksOf } from '@troupe/state-machine/internal';
import type { AnyMachine, CheckReply, CheckRequest } from './check-messages.ts';
import { hashOf, mix } from './state-digest.ts';

type Mark = readonly [position: number, sum: number];

interface StoredResults {
  readonly format: number;
  readonly code: number;
  readonly isStoppedCleanly: boolean;
  /** The position of the snapshot of the last clean stop. */
  readonly saved: number;
  readonly marks: readonly Mark[];
}

const FORMAT = 1;
/** Older marks are dropped. A replay from a snapshot without a mark is not checked. */
const MARKS_MAX = 256;
/** The time from a result to the write of its hash. @units milliseconds */
const WRITE_DELAY = 25;
/** The kinds of the requests that carry commands, on Raft and Paxos and on the others. */
const COMMANDS: readonly unknown[] = ['propose', 'request'];
const REMEDY = 'To keep the earlier results, start the previous code, stop it cleanly, and then deploy this code.';

/** Returns the source text that a machine's results depend on, apart from the functions that it calls. */
export const codeOf = (machine: AnyMachine): string => hooksOf(machine).code ?? `${machine.create}${machine.apply}`;

/** @internal The results of one member on disk. */
export class ReplayCheck {
  readonly #ctx: Context;
  readonly #store: OpenStore;
  readonly #name: string;
  readonly #code: number;
  readonly #problems: CoreProblems;
  /** The marks up to the current position, and the stored marks after it. */
  #passed: Mark[] = [];
  #ahead: Mark[] = [];
  #position = 0;
  #sum = 0;
  #saved = 0;
  #hasDiffered = false;
  #isStopping = false;
  #cancelWrite: Cancel | undefined;

  /** @param name the name of the value in the store */
  constructor(ctx: Context, store: OpenStore, code: string, name = 'results') {
    this.#ctx = ctx;
    this.#store = store;
    this.#name = name;
    this.#code = hashOf(code);
    this.#problems = new CoreProblems(ctx);
    const bytes = store()?.get(name);
    const stored = bytes && (plainFromBytes(bytes) as StoredResults);
    if (stored?.format === FORMAT) {
      this.#ahead = [...stored.marks];
      this.#saved = stored.saved;
      if (!stored.isStoppedCleanly && stored.code !== this.#code)
        ctx.log.warn(
          { member: ctx.name },
          'a member did not stop cleanly and its code has changed, so its latest commands are replayed with the new code. If that changes their effect, kill it, start the previous code, and stop that cleanly',
        );
    }
    this.#write();
  }

  /** Whether the member has yet to reach the position that it had before it restarted. */
  get isReplaying(): boolean {
    return this.#latest > this.#position;
  }

  get #latest(): number {
    return this.#ahead.at(-1)?.[0] ?? this.#position;
  }

  /** Call it once for each position, with the results of its commands. */
  onResult(position: number, result: unknown): void {
    if (this.#passed.length === 0) this.onRestored(0);
    this.#position = position;
    this.#sum = mix(this.#sum, hashOf(result));
    while (this.#ahead.length > 0 && (this.#ahead[0] as Mark)[0] <= position) {
      const [at, sum] = this.#ahead.shift() as Mark;
      if (at < position) continue;
      // PBFT replays up to the snapshot of a clean stop, and then corrects its state.
      if (sum !== this.#sum && at > this.#saved) this.#report(at);
      this.#sum = sum;
      this.#passed.push([at, sum]);
    }
    this.#cancelWrite ??= clientHost(this.#ctx).after(WRITE_DELAY, () => this.#write());
  }

  /** Call it when a snapshot begins, so that its mark is durable first. */
  onSnapshot(): void {
    if (this.#passed.length === 0) return;
    if (this.#hasDiffered) {
      this.#hasDiffered = false;
      this.#problems.clear();
      const detail = `The member ${this.#ctx.name} got other results in a replay than it had acknowledged, and a snapshot has made them permanent. Check the state, and restore a backup if it is wrong.`;
      this.#problems.report(this.#name, detail);
    }
    this.#passed = this.#withCurrent().slice(-MARKS_MAX);
    this.#write();
  }

  onRestored(position: number): void {
    const marks = [...this.#passed, ...this.#ahead];
    const own = marks.find(([at]) => at === position);
    this.#passed = own ? marks.filter(([at]) => at <= position) : [[position, 0]];
    this.#ahead = own ? this.#ahead.filter(([at]) => at > position) : [];
    this.#position = position;
    this.#sum = own?.[1] ?? 0;
  }

  /** @throws a Refusal for a client's command after 'stop-commands' */
  answer(request: CheckRequest | undefined): CheckReply | undefined {
    if (this.#isStopping && COMMANDS.includes(request?.kind)) throw new Refusal('The group is stopping.');
    if (request?.kind === 'stop-commands') this.#isStopping = true;
    else if (request?.kind === 'state-saved') this.#saved = request.position;
    else if (request?.kind !== 'applied-position') return undefined;
    // A snapshot would make a wrong replay permanent.
    const needsSave = this.#position > this.#saved && !this.isReplaying && !this.#hasDiffered;
    return { kind: 'applied-position', position: this.#position, needsSave };
  }

  stop(): void {
    this.#write(this.#latest <= this.#saved);
    this.#problems.clear();
  }

  #report(position: number): void {
    this.#hasDiffered = true;
    const detail = `The member ${this.#ctx.name} replayed its log up to position ${position}, and got other results than it had acknowledged. Its code has changed since a crash, or is not deterministic. ${REMEDY}`;
    this.#problems.report(this.#name, detail);
  }

  #withCurrent(): Mark[] {
    const isMarked = (this.#passed.at(-1)?.[0] ?? 0) === this.#position;
    return isMarked ? this.#passed : [...this.#passed, [this.#position, this.#sum]];
  }

  #write(isStoppedCleanly = false): void {
    this.#cancelWrite = void this.#cancelWrite?.();
    const marks = [...this.#withCurrent(), ...this.#ahead];
    const stored: StoredResults = { format: FORMAT, code: this.#code, isStoppedCleanly, saved: this.#saved, marks };
    const write = async (): Promise<void> => {
      this.#store()?.write({ values: { [this.#name]: plainToBytes(stored) } });
      await this.#store()?.sync();
    };
    // The core's next write meets the same failure, and reports it.
    write().catch(() => {});
  }
}
