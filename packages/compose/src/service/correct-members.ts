/** The process that has started a member with [missed calls](./missed-calls.ts) brings it the state of a better member. */
import { askCheck, type StartedMembers } from '@troupe/replication/internal';
import type { Lifetime } from '@troupe/service-kit';
import { SAVE } from '../core/handlers.ts';
import { BARRIER } from '../core/table/table-layer.ts';
import type { MissedReply, MissedRequest } from './missed-calls.ts';

/** The interval between polls doubles from the start, when missed calls are most likely. @units milliseconds */
const POLL = { min: 20, max: 1_000 } as const;
const STATUS = { timeout: 2_000 } as const;
const TRANSFER = { timeout: 10_000 } as const;
/** How long a member holds its replies for a peer that does not answer. @units milliseconds */
const ABSENCE_MAX = 2_000;
/** How long a round waits for the member to run the calls that its peers have. @units milliseconds */
const CATCH_UP_MAX = 5_000;
/** A state that cannot be stored never arrives, and its member must still serve. */
const FAILURES_MAX = 5;

type Status = MissedReply & { readonly id: string };

/** @param requestOf addresses a handler of the table */
export function correctMembers(
  lifetime: Lifetime,
  members: StartedMembers,
  requestOf: (handler: string) => object,
): void {
  // A sleep rejects when the handle's owner ends.
  for (const self of members.local()) new Corrector(lifetime, members, requestOf, self).run().catch(() => {});
}

class Corrector {
  readonly #lifetime: Lifetime;
  readonly #members: StartedMembers;
  readonly #requestOf: (handler: string) => object;
  readonly #self: string;
  /** The scores in the last round, with the member's own first. */
  #scores: readonly number[] = [];
  #hold: { readonly since: number; failures: number } | undefined;

  constructor(lifetime: Lifetime, members: StartedMembers, requestOf: (handler: string) => object, self: string) {
    this.#lifetime = lifetime;
    this.#members = members;
    this.#requestOf = requestOf;
    this.#self = self;
  }

  async run(): Promise<void> {
    for (let delay: number = POLL.min; !this.#lifetime.isClosed; delay = Math.min(2 * delay, POLL.max)) {
      const own = await this.#status(this.#self);
      if (!own?.isHolding) this.#hold = undefined;
      else if (this.#hold === undefined) [this.#hold, delay] = [{ since: this.#now, failures: 0 }, POLL.min];
      if (own?.score) await this.#round();
      await this.#lifetime.host.sleep(delay);
    }
  }

  get #now(): number {
    return this.#lifetime.host.now();
  }

  async #round(): Promise<void> {
    const others = [...this.#members.ids()].filter((id) => id !== this.#self);
    // A member of release 0.7 has no status.
    const peers = (await Promise.all(others.map((id) => this.#status(id)))).filter((peer) => peer !== undefined);
    const own = await this.#caughtUp(Math.max(...peers.map(({ writes }) => writes)));
    if (own === undefined) return;
    const { score } = own;
    const [hold, previous] = [this.#hold, this.#scores];
    this.#scores = [own, ...peers].map((each) => each.score);
    const [source] = peers
      .filter((peer) => peer.score < score)
      .sort((a, b) => a.score - b.score || b.writes - a.writes);
    if (source !== undefined) {
      // While members with other code write, each correction would be out of date immediately.
      const isDue = hold !== undefined || previous[0] === score;
      if (!isDue || (await this.#adopt(source.id)) || hold === undefined || ++hold.failures < FAILURES_MAX) return;
    }
    // An absent member may have missed nothing.
    const isComplete = peers.length === others.length;
    if (!isComplete && (hold === undefined || this.#now < hold.since + ABSENCE_MAX)) return;
    const isFirst = peers.every((peer) => peer.score > score || (peer.score === score && peer.id > own.id));
    const isSource = isComplete && isFirst && `${previous}` === `${this.#scores}`;
    if (isSource || hold !== undefined) await this.#ask(own.id, { kind: 'missed-release', score, isSource });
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
