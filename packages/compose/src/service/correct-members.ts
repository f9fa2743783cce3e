/** The process that has started a member with [missed calls](./missed-calls.ts) brings it the state of a better member. */
import { askCheck, type StartedMembers, samplesOf } from '@troupe/replication/internal';
import type { Cancel, Lifetime } from '@troupe/service-kit';
import { SAVE } from '../core/handlers.ts';
import { BARRIER } from '../core/table/table-layer.ts';
import type { MissedReply, MissedRequest } from './missed-calls.ts';
import { spansEdit } from './missed-record.ts';

/** The interval between polls doubles from each start of a member, when missed calls are most likely. @units milliseconds */
const POLL = { min: 20, max: 1_000 } as const;
const STATUS = { timeout: 2_000 } as const;
const TRANSFER = { timeout: 60_000 } as const;
/** How long a member waits for a peer that has not been found, before it answers or rejects calls. @units milliseconds */
const ABSENCE_MAX = { answer: 500, reject: 3_000 } as const;
/** How long a round waits for the member to run the calls that its peers have. @units milliseconds */
const CATCH_UP_MAX = 5_000;
/** After this many failed transfers, the source counts as absent. A state that cannot be stored never arrives. */
const FAILURES_MAX = 25;
/** A copy that does not arrive counts as this many failures. Other attempts have only lost a race with calls. */
const NO_COPY_FAILURES = 5;

type Status = MissedReply & { readonly id: string };
/** `onChange` reports the start of any member. */
type Group = StartedMembers & { onChange(listener: () => void): Cancel };

/** @param requestOf addresses a handler of the table */
export function correctMembers(lifetime: Lifetime, members: Group, requestOf: (handler: string) => object): void {
  // A sleep rejects when the handle's owner ends.
  for (const self of members.local()) new Corrector(lifetime, members, requestOf, self).run().catch(() => {});
}

class Corrector {
  readonly #lifetime: Lifetime;
  readonly #members: Group;
  readonly #requestOf: (handler: string) => object;
  readonly #self: string;
  /** The scores in the last round, with the member's own first. */
  #scores: readonly number[] = [];
  /** By member: its last known `editedAt`. */
  readonly #edits = new Map<string, number>();
  #delay: number = POLL.min;
  #hold: { readonly since: number; failures: number } | undefined;

  constructor(lifetime: Lifetime, members: Group, requestOf: (handler: string) => object, self: string) {
    this.#lifetime = lifetime;
    this.#members = members;
    this.#requestOf = requestOf;
    this.#self = self;
  }

  async run(): Promise<void> {
    const { host } = this.#lifetime;
    let wake = (): void => {};
    const onStart = (): void => {
      this.#delay = POLL.min;
      wake();
    };
    this.#lifetime.onClose(this.#members.onChange(onStart));
    while (!this.#lifetime.isClosed) {
      const own = await this.#status(this.#self);
      if (!own?.isHolding) this.#hold = undefined;
      else if (this.#hold === undefined) [this.#hold, this.#delay] = [{ since: this.#now, failures: 0 }, POLL.min];
      if (own?.score) await this.#round();
      if (own?.needsCheckpoint) await this.#succeeds(SAVE);
      const delay = this.#delay;
      this.#delay = Math.min(2 * delay, POLL.max);
      const { promise, resolve } = Promise.withResolvers<void>();
      const cancel = host.after(delay, (wake = resolve));
      await promise;
      cancel();
    }
  }

  get #now(): number {
    return this.#lifetime.host.now();
  }

  async #round(): Promise<void> {
    const others = [...this.#members.ids()].filter((id) => id !== this.#self);
    const peers = await this.#statuses(others);
    const current = new Map(peers.map(({ id, nextCall }) => [id, nextCall]));
    await this.#ask(this.#self, { kind: 'missed-current', current });
    const writes = Math.max(...peers.map((peer) => peer.writes));
    const own = await this.#caughtUp(writes);
    if (own === undefined) return;
    const { score } = own;
    const [hold, previous] = [own.isHolding ? this.#hold : undefined, this.#scores];
    this.#scores = [own, ...peers].map((each) => each.score);
    const isWrong = (member: Status): boolean => member.edited !== undefined || spansEdit(member, this.#edits.values());
    // An absent member may have missed nothing.
    const absent = others.filter((id) => peers.every((peer) => peer.id !== id));
    const isComplete = absent.length === 0;
    const waited = this.#now - (hold?.since ?? 0);
    const isBetter = (peer: Status): boolean => peer.score < score || isWrong(own);
    const better = peers
      .filter((peer) => !isWrong(peer) && isBetter(peer))
      .sort((a, b) => a.score - b.score || b.writes - a.writes);
    const isReplaying = [own, ...peers].some((each) => each.isReplaying);
    const source = better.find((peer) => !peer.isHolding && !peer.isReplaying && (peer.score === 0 || !isReplaying));
    if (source === undefined ? isReplaying : await this.#follow(own, source, previous[0] === score)) return;
    if (isWrong(own)) {
      const problem = editProblem(own.id, absent);
      if (waited >= ABSENCE_MAX.reject || (isComplete && better.length === 0))
        await this.#ask(own.id, { kind: 'missed-reject', problem });
      return;
    }
    // A better member that holds its replies decides first.
    if (source === undefined && better.length > 0 && waited < ABSENCE_MAX.reject) return;
    if (!isComplete && (hold === undefined || waited < ABSENCE_MAX.answer)) return;
    const isFirst = peers.every((peer) => peer.score > score || (peer.score === score && peer.id > own.id));
    const isSource = isComplete && isFirst && `${previous}` === `${this.#scores}`;
    if (isSource || hold !== undefined)
      await this.#ask(own.id, { kind: 'missed-release', score, next: isSource ? 0 : undefined });
  }

  /** Returns false if the source has failed too often. */
  async #follow(own: Status, source: Status, isSteady: boolean): Promise<boolean> {
    const hold = own.isHolding ? this.#hold : undefined;
    if (hold !== undefined) hold.failures += await this.#adopt(source);
    // While members with other code write, each correction would be out of date immediately.
    else if (isSteady) await this.#correct(own, source);
    return hold === undefined || hold.failures < FAILURES_MAX || !(await this.#status(own.id))?.isHolding;
  }

  /** Resolves when all have answered or failed, or one has missed nothing. A member of release 0.7 has no status. */
  async #statuses(ids: readonly string[]): Promise<Status[]> {
    const answers: Status[] = [];
    const { promise, resolve } = Promise.withResolvers<void>();
    const asked = ids.map(async (id) => {
      const status = await this.#status(id);
      if (status !== undefined) answers.push(status);
      if (status?.score === 0) resolve();
    });
    await Promise.race([promise, Promise.all(asked)]);
    return answers.toSorted((a, b) => (a.id < b.id ? -1 : 1));
  }

  /** Copying a large state delays both members' calls, so it is copied only if their samples differ. */
  async #correct({ id, score, isSmall }: Status, source: Status): Promise<void> {
    if (isSmall || source.score >= score) return void (await this.#adopt(source));
    const [own = [], theirs = []] = await Promise.all(
      [id, source.id].map((member) => samplesOf(this.#lifetime.host, this.#members.find(member))),
    );
    for (const { position, state, unordered } of own.toReversed()) {
      const other = theirs.find((each) => each.position === position);
      const next = other?.unordered?.missed ?? score;
      if (unordered?.missed !== score || next >= score) continue;
      if (state !== other?.state) return void (await this.#adopt(source));
      return void (await this.#ask(id, { kind: 'missed-release', score, next }));
    }
  }

  async #caughtUp(writes: number): Promise<Status | undefined> {
    for (const end = this.#now + CATCH_UP_MAX; ; await this.#lifetime.host.sleep(POLL.min)) {
      const own = await this.#status(this.#self);
      if (own === undefined || own.writes >= writes || this.#now >= end) return own;
    }
  }

  /** Returns the number of failures to count. */
  async #adopt({ id: from, span }: Status): Promise<number> {
    const self = this.#self;
    await this.#ask(self, { kind: 'missed-begin' });
    const copy = await this.#copyOf(from);
    // The copy may have calls that are still in flight to this member.
    const isReady = copy !== undefined && (await this.#caughtUp(copy.writes)) !== undefined;
    if (isReady) {
      // It gives the checkpoint a new index. If the log is full, the index is new already.
      await this.#succeeds(BARRIER);
      await this.#ask(self, { kind: 'missed-offer', from, span, copy: copy.bytes });
    }
    const isSaved = isReady && (await this.#succeeds(SAVE));
    if ((await this.#ask(self, { kind: 'missed-end', isSaved }))?.isDone) return 0;
    return copy === undefined ? NO_COPY_FAILURES : 1;
  }

  async #copyOf(from: string): Promise<{ readonly bytes: Uint8Array; readonly writes: number } | undefined> {
    const pages: Uint8Array[] = [];
    for (let offset = 0, writes: number | undefined; ;) {
      const reply = await this.#ask(from, { kind: 'missed-copy', to: this.#self, offset });
      if (reply?.page === undefined) return undefined;
      pages.push(reply.page);
      offset += reply.page.length;
      writes ??= reply.writes;
      if (reply.isDone) return { bytes: Buffer.concat(pages), writes };
    }
  }

  async #status(id: string): Promise<Status | undefined> {
    const reply = await this.#ask(id, { kind: 'missed-status', isOwn: id === this.#self }, STATUS);
    if (reply?.score === undefined) return undefined;
    if (reply.editedAt === undefined) this.#edits.delete(id);
    else this.#edits.set(id, reply.editedAt);
    return { ...reply, id };
  }

  async #succeeds(handler: string): Promise<boolean> {
    const reply = await this.#ask<object, object>(this.#self, this.#requestOf(handler));
    return reply !== undefined && 'value' in reply;
  }

  #ask<Reply = MissedReply, Request = MissedRequest>(
    id: string,
    request: NoInfer<Request>,
    options: { readonly timeout: number } = TRANSFER,
  ): Promise<Reply | undefined> {
    return askCheck<Reply, Request>(this.#lifetime.host, this.#members.find(id), request, options);
  }
}

const editProblem = (member: string, absent: readonly string[]): string =>
  `The member ${member} has run calls that it had missed with edited code, and no member has their right outcome${absent.length > 0 ? `, unless ${absent.join(' or ')} has` : ''}. Nothing was lost. Stop all members. Start every member with the previous code, and stop them cleanly once they have caught up. To accept the outcome of the code that runs now, start one member once with storage.replayLog.`;
