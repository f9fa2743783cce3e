/**
 * Serves a member's partitions in one view. It works in rounds, one at a time. A round's answers are sent when every
 * replica has its changes and a quorum has confirmed the view. A primary that has been replaced can
 * therefore answer nothing, whatever its clock says. A round that fails ends the primary, and a new view must follow.
 */
import { assert, assertDefined, isTroupeError } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import { askWhenFree } from '../directory.ts';
import { type Change, MESSAGE_BYTES, type Reply, type Request } from '../messages.ts';
import { ARBITER, votesNeeded } from '../quorum.ts';
import type { Names, Placement, View } from '../view.ts';
import type { Member } from './member.ts';
import { isEntryName, keyOf, type Partition } from './partition.ts';
import { Round, type Share } from './round.ts';

/** The bytes that one round copies to learners. */
const COPY_BYTES = threshold('cache.primary.copyBytes', 2 ** 18, [64, 1_024]);

interface Pending {
  readonly request: Request;
  readonly reply: (reply: Reply) => void;
}

/** What one member receives in a round. */
interface Update {
  readonly changes: Change[];
  readonly filled: number[];
}

export class Primary {
  readonly share: Share;
  isStopped = false;
  readonly #member: Member;
  readonly #view: View;
  readonly #queue: Pending[] = [];
  /** The partitions whose expired records are due for removal. */
  readonly #unswept = new Set<Partition>();
  /** The partitions that learners need. The first has the names that remain to be sent. */
  readonly #copies: { readonly partition: Partition; names?: string[] }[];
  /** For each remote member, a lower bound on its clock minus this one. An entry therefore never expires later there. */
  readonly #clockOffsets = new Map<string, number>();
  #round = 0;
  #isRunning = false;

  /** @param unsettled the records on which the holders may differ. The first round replicates them again. */
  constructor(member: Member, view: View, partitions: readonly Partition[], unsettled: Names) {
    const { settings, counts } = member;
    this.#member = member;
    this.#view = view;
    this.share = { settings, counts, view, partitions: new Map(partitions.map((each) => [each.index, each])) };
    const isCopied = ({ index }: Partition): boolean => this.#placement(index).learners.length > 0;
    this.#copies = partitions.filter(isCopied).map((partition) => ({ partition }));
    this.#start(unsettled);
  }

  get isCopying(): boolean {
    return this.#copies.length > 0;
  }

  submit(request: Request, reply: Pending['reply']): void {
    if (this.isStopped || request.view !== this.#view.id) return reply('rejected');
    this.#queue.push({ request, reply });
    this.#start();
  }

  sweep(): void {
    for (const partition of this.share.partitions.values()) this.#unswept.add(partition);
    this.#start();
  }

  stop(): void {
    this.isStopped = true;
    for (const { reply } of this.#queue.splice(0)) reply('rejected');
  }

  #start(unsettled: Names = new Map()): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    this.#member.host.soon(() => void this.#run(unsettled));
  }

  async #run(unsettled: Names): Promise<void> {
    const { host } = this.#member;
    for (let changed = unsettled; !this.isStopped && !host.isEnded; changed = new Map()) {
      const now = host.now();
      const round = new Round(this.share, now, changed);
      if (this.#member.memory.check(now)) round.preventGrowth();
      const taken: Pending[] = [];
      try {
        await this.#runRound(round, taken);
      } catch (err) {
        for (const { reply } of taken) reply('interrupted');
        return this.#onRoundFailed(err);
      }
      // Large work must not block the thread if there is no replica to wait for.
      if (round.isFull) await host.nextTurn();
      else if (this.#queue.length + this.#unswept.size + this.#copies.length === 0) break;
    }
    this.#isRunning = false;
  }

  #onRoundFailed(err: unknown): void {
    const member = this.#member;
    if (!this.isStopped) member.host.log.debug({ err }, 'a cache member could not replicate: changing the view');
    this.stop();
    if (isTroupeError(err, 'TROUPE_INVARIANT')) member.fail(err);
    else member.checkView();
  }

  async #runRound(round: Round, taken: Pending[]): Promise<void> {
    const member = this.#member;
    round.evict();
    const replies: Reply[] = [];
    while (this.#queue.length > 0 && !round.isFull) {
      const pending = this.#queue.shift() as Pending;
      taken.push(pending);
      replies.push(pending.request.batches.map((batch) => round.execute(pending.request.client, batch)));
    }
    for (const partition of this.#unswept) if (round.expire(partition)) this.#unswept.delete(partition);
    if (taken.length === 0 && round.changed.size === 0 && !this.isCopying) return;

    member.unsettled.set(member.id, { round: this.#round, names: round.changed });
    const updates = new Map<string, Update>();
    for (const [index, names] of round.changed) {
      const { holders, learners } = this.#placement(index);
      assert(holders[0] === member.id, 'only the primary to change a partition');
      const replicas = [...holders.slice(1), ...learners];
      for (const name of names) this.#addChange(updates, replicas, index, name);
    }
    const copied = this.#addCopies(updates);
    const number = this.#round++;
    await this.#replicate(updates, number);
    assert(this.#round === number + 1, 'one round in flight');
    this.#copies.splice(0, copied);
    if (member.settings.near !== undefined)
      member.invalidate([...round.changed.values()].flatMap((names) => [...names].filter(isEntryName).map(keyOf)));
    for (const [at, { reply }] of taken.entries()) reply(assertDefined(replies[at], 'the reply to a request'));
    if (copied > 0 && !this.isCopying) member.checkView();
  }

  /** Adds the next records for learners. Returns the number of partitions that this round completes. */
  #addCopies(updates: Map<string, Update>): number {
    let bytes = 0;
    for (const [completed, copy] of this.#copies.entries()) {
      const { index, records } = copy.partition;
      const { learners } = this.#placement(index);
      // A record that is added later reaches the learners as a change.
      copy.names ??= [...records.keys()];
      while (copy.names.length > 0) {
        if (bytes >= COPY_BYTES.value) return completed;
        bytes += this.#addChange(updates, learners, index, copy.names.pop() as string);
      }
      for (const id of learners) updateOf(updates, id).filled.push(index);
    }
    return this.#copies.length;
  }

  /** Returns the size of the change. */
  #addChange(updates: Map<string, Update>, ids: readonly string[], index: number, name: string): number {
    const record = this.share.partitions.get(index)?.records.get(name);
    const change: Change = [index, name, record?.value ?? null, record?.expiresAt ?? 0];
    for (const id of ids) updateOf(updates, id).changes.push(change);
    return bytesOf(change);
  }

  async #replicate(updates: ReadonlyMap<string, Update>, round: number): Promise<void> {
    const member = this.#member;
    const voters = member.settings.voters.map(({ id }) => id).filter((id) => this.#view.members.has(id));
    const others = voters.filter((id) => id !== member.id && !updates.has(id));
    const running = member.runningVoters();
    // The main node takes part only while the voters of the view are too few.
    const needsArbiter =
      this.#view.members.has(ARBITER) && voters.length < votesNeeded(member.settings, false, running);
    const missing = votesNeeded(member.settings, needsArbiter, running) - (voters.length - others.length);
    const confirmations = missing > 0 ? others.map((id) => this.#sendPage(id, round, [], [])) : [];
    const sends = [...updates].map(([id, update]) => this.#send(id, round, update));
    if (needsArbiter) sends.push(this.#sendPage(ARBITER, round, [], []));
    await Promise.all([...sends, atLeast(missing, confirmations)]);
  }

  async #send(id: string, round: number, { changes, filled }: Update): Promise<void> {
    if (this.share.settings.isClustered && !this.#clockOffsets.has(id)) await this.#sendPage(id, round, [], []);
    const offset = this.#clockOffsets.get(id) ?? 0;
    let page: Change[] = [];
    let bytes = 0;
    for (const change of changes) {
      if (bytes >= MESSAGE_BYTES.value) {
        await this.#sendPage(id, round, page, []);
        page = [];
        bytes = 0;
      }
      page.push(offset === 0 ? change : [change[0], change[1], change[2], change[3] + offset]);
      bytes += bytesOf(change);
    }
    await this.#sendPage(id, round, page, filled);
  }

  async #sendPage(id: string, round: number, changes: readonly Change[], filled: readonly number[]): Promise<void> {
    const { host, directory, settings, id: from } = this.#member;
    const { quorumTimeout: timeout } = settings;
    const ref = directory.refs.get(id);
    const message = { view: this.#view.id, from, round, changes, filled };
    const time = ref && (await askWhenFree(host, timeout, () => ref.ask.replicate(message, { timeout })));
    if (time === undefined) throw new Error(`Member '${id}' is not in view ${this.#view.number}.`);
    if (settings.isClustered) this.#clockOffsets.set(id, time - host.now());
  }

  #placement(index: number): Placement {
    return this.#view.placements[index] as Placement;
  }
}

const bytesOf = ([, name, value]: Change): number => 16 + name.length + (value?.length ?? 0);

function updateOf(updates: Map<string, Update>, id: string): Update {
  const update = updates.getOrInsertComputed(id, () => ({ changes: [], filled: [] }));
  return update;
}

/** Resolves when `count` of the promises have resolved, and rejects when that has become impossible. */
function atLeast(count: number, promises: readonly Promise<void>[]): Promise<void> {
  return new Promise((resolve, reject) => {
    let [missing, tolerated] = [count, promises.length - count];
    if (missing <= 0) resolve();
    if (tolerated < 0) reject(new Error('The view has too few voters.'));
    for (const promise of promises)
      promise.then(
        () => --missing === 0 && resolve(),
        (error: unknown) => --tolerated < 0 && reject(error),
      );
  });
}
