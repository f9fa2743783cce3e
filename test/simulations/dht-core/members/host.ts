/** Runs a real member with a simulated timer and disk, and passes each of its steps to the checker. */

import type { Dht, DhtDurable, DhtMessage, DhtOptions, DhtRecord, DhtReply, DhtRequest } from '@troupe/dht';
import { dht } from '@troupe/dht';
import type { Effects, Event, NodeId, RequestId } from '@troupe/protocol';
import { foldRecord } from '../../../../packages/dht/src/core/data/records.ts';
import { setOwnMemory } from '../../../../packages/dht/src/core/state/memory.ts';
import { RULES } from '../../../../packages/dht/src/core/state/rules.ts';
import { expect } from '../run.ts';
import type { Cluster } from './cluster.ts';
import { Expected } from './expected.ts';
import { MemberChecker } from './member-checker.ts';
import { PROPERTIES } from './properties.ts';

/** One incarnation. */
export class Host {
  readonly member: Expected;
  readonly options: DhtOptions;
  readonly disk: DhtDurable;
  diskHealth: 'good' | 'slow' | 'failing' = 'good';
  isUp = true;
  readonly #cluster: Cluster;
  readonly #checker: MemberChecker;
  readonly #out: Effects<Dht>;
  readonly #clockOffset: number;
  readonly #callers = new Map<RequestId | null, (reply: DhtReply) => void>();
  #tickAt = Infinity;
  #ignored = 0;

  constructor(cluster: Cluster, options: DhtOptions, disk: DhtDurable, isRestart: boolean) {
    const { run, history } = cluster;
    const isNewProcess = run.oneIn(2, 'new process');
    const state = dht.init({ ...options, restarted: isRestart && isNewProcess }, disk.meta === null ? undefined : disk);
    this.options = options;
    this.disk = disk;
    this.member = new Expected(state, options.ring, disk, history);
    this.#cluster = cluster;
    this.#checker = new MemberChecker(this.member, { ring: options.ring, meta: disk.meta, isRestart });
    this.#clockOffset = run.pick('clock offset', [0, 0, 3, 40]);
    this.#out = this.#effects() as Effects<Dht>;
    this.#step({ kind: 'start', now: this.#now, restarted: isRestart && !isNewProcess });
  }

  receive(from: NodeId, message: DhtMessage): void {
    this.#step({ kind: 'message', now: this.#now, from, message });
  }

  /** Delivers a message that the member must count as ignored. The checker does not learn of it. */
  mustIgnore(from: NodeId, message: DhtMessage): void {
    const { actual } = this.member;
    this.#ignored = 0;
    actual.accessed = { changed: [], fetched: [] };
    dht.step(actual, { kind: 'message', now: this.#now, from, message }, this.#out);
    expect(PROPERTIES.input, 'The number of ignored messages', [this.#ignored, message], [1, message]);
    this.member.endStep(false);
  }

  /** Returns the reply if it is immediate. */
  ask(request: DhtRequest, onReply?: (reply: DhtReply) => void): DhtReply | undefined {
    const id = this.#cluster.run.nextId() as RequestId;
    let immediate: DhtReply | undefined;
    this.#callers.set(id, (reply) => {
      immediate = reply;
      onReply?.(reply);
    });
    this.#step({ kind: 'request', now: this.#now, id, request });
    return immediate;
  }

  setMemory(isFull: boolean): void {
    const { actual: state, self } = this.member;
    if (!this.isUp) return;
    setOwnMemory({ state, out: this.#out, now: this.#now, rules: RULES }, isFull);
    state.memoryProblem = isFull ? 'The heap is full.' : undefined;
    this.#checker.onMemory(self, isFull);
    this.ask({ kind: 'status' });
  }

  get #now(): Event<Dht>['now'] {
    return (this.#cluster.run.now + this.#clockOffset) as Event<Dht>['now'];
  }

  #step(event: Event<Dht>): void {
    if (!this.isUp) return;
    const { actual } = this.member;
    const { nextId } = actual;
    actual.accessed = { changed: [], fetched: [] };
    dht.step(actual, event, this.#out);
    this.#checker.check(event, nextId, this.#tickAt);
  }

  #effects(): Partial<Effects<Dht>> {
    const cluster = this.#cluster;
    const { effects, self } = this.member;
    return {
      send: (to, message) => {
        effects.push({ to, body: message.body, envelope: message });
        cluster.send(self, to, message);
      },
      reply: (to, body) => {
        effects.push({ to, body });
        this.#callers.get(to)?.(body);
      },
      indicate: (body) => {
        effects.push({ to: 'host', body });
        if (body.kind === 'propose') cluster.run.after(cluster.delay(), () => cluster.commit(body.command, this));
      },
      persist: (_, body) => {
        effects.push({ to: 'disk', body });
        cluster.run.after(this.diskHealth === 'slow' ? 25 : 1, () => this.#write(body));
      },
      setTimer: (timer, delay) => {
        this.#tickAt = this.#now + delay;
        cluster.run.after(delay, () => {
          if (this.#tickAt !== this.#now) return;
          this.#tickAt = Infinity;
          this.#step({ kind: 'timeout', now: this.#now, timer });
        });
      },
      // The writer must differ between starts even if the shrinker makes every choice 0.
      choose: () => cluster.run.nextId(),
      ignore: () => void this.#ignored++,
    };
  }

  #write(record: DhtRecord): void {
    if (!this.isUp) return;
    if (this.diskHealth === 'failing' && this.#cluster.run.oneIn(2, 'failed write'))
      return this.#step({ kind: 'persist-failed', now: this.#now, token: 'journal', reason: 'ENOSPC' });
    foldRecord(this.disk, record);
    this.#step({ kind: 'persisted', now: this.#now, token: 'journal' });
  }
}
