/** The process that has started a member with [missed calls](./missed-calls.ts) brings it the state of a better member. */
import { askCheck, type StartedMembers, samplesOf } from '@troupe/replication/internal';
import type { Cancel, Lifetime } from '@troupe/service-kit';
import { SAVE } from '../core/handlers.ts';
import { BARRIER } from '../core/table/table-layer.ts';
import type { MissedReply, MissedRequest } from './missed-calls.ts';

/** The interval between polls doubles from each start of a member, when missed calls are most likely. @units milliseconds */
const POLL = { min: 20, max: 1_000 } as const;
const STATUS = { timeout: 2_000 } as const;
const TRANSFER = { timeout: 60_000 } as const;
/** How long a member holds its replies for a peer that has not been found. @units milliseconds */
const ABSENCE_MAX = 500;
/** How long a round waits for the member to run the calls that its peers have. @units milliseconds */
const CATCH_UP_MAX = 5_000;
/** A state that cannot be stored never arrives, and its member must still serve. */
const FAILURES_MAX = 5;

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
    const writes = Math.max(...peers.map((peer) => peer.writes));
    const own = await this.#caughtUp(writes);
    if (own === undefined) return;
    const current = peers.filter((peer) => !peer.isReplaying && peer.writes <= own.writes).map(({ id }) => id);
    await this.#ask(own.id, { kind: 'missed-current', current });
    const { score } = own;
    const [hold, previous] = [own.isHolding ? this.#hold : undefined, this.#scores];
    this.#scores = [own, ...peers].map((each) => each.score);
    const [source] = peers
      .filter((peer) => peer.score < score)
      .sort((a, b) => a.score - b.score || b.writes - a.writes);
    if (source !== undefined) {
      // While members with other code write, each correction would be out of date immediately.
      if (hold === undefined) return previous[0] === score ? await this.#correct(own, source.id) : undefined;
      if ((await this.#adopt(source.id)) || ++hold.failures < FAILURES_MAX) return;
    }
    // An absent member may have missed nothing.
    const isComplete = peers.length === others.length;
    if (!isComplete && (hold === undefined || this.#now < hold.since + ABSENCE_MAX)) return;
    const isFirst = peers.every((peer) => peer.score > score || (peer.score === score && peer.id > own.id));
    const isSource = isComplete && isFirst && `${previous}` === `${this.#scores}`;
    if (isSource || hold !== undefined)
      await this.#ask(own.id, { kind: 'missed-release', score, next: isSource ? 0 : undefined });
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
  async #correct({ id, score, isSmall }: Status, from: string): Promise<void> {
    if (isSmall) return void (await this.#adopt(from));
    const [own = [], theirs = []] = await Promise.all(
      [id, from].map((member) => samplesOf(this.#lifetime.host, this.#members.find(member))),
    );
    for (const { position, state, unordered } of own.toReversed()) {
      const other = theirs.find((each) => each.position === position);
      const next = other?.unordered?.missed ?? score;
      if (unordered?.missed !== score || next >= score) continue;
      if (state !== other?.state) return void (await this.#adopt(from));
      return void (await this.#ask(id, { kind: 'missed-release', score, next }));
    }
  }

  async #caughtUp(writes: number): Promise<Status | undefined> {
    for (const end = this.#now + CATCH_UP_MAX; ; await this.#lifetime.host.sleep(POLL.min)) {
      const own = await this.#status(this.#self);
      if (own === undefined || own.writes >= writes || this.#now >= end) return own;
    }
  }

  async #adopt(from: string): Promise<boolean> {
    const self = this.#self;
    await this.#ask(self, { kind: 'missed-begin' });
    const copy = await this.#copyOf(from);
    // The copy may have calls that are still in flight to this member. The barrier gives the checkpoint a new index.
    const isReady = copy && (await this.#caughtUp(copy.writes)) && (await this.#succeeds(BARRIER));
    if (isReady) await this.#ask(self, { kind: 'missed-offer', from, copy: copy.bytes });
    const isSaved = isReady === true && (await this.#succeeds(SAVE));
    return (await this.#ask(self, { kind: 'missed-end', isSaved }))?.isDone === true;
  }

  async #copyOf(from: string): Promise<{ readonly bytes: Uint8Array; readonly writes: number } | undefined> {
    const pages: Uint8Array[] = [];
    for (let offset = 0, writes: number | undefined; ; ) {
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
    return reply?.score === undefined ? undefined : { ...reply, id };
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
