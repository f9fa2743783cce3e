/** Runs a real member with a simulated timer and disk, and records the writes that it coordinates. */

import type {
  Dht,
  DhtDurable,
  DhtMessage,
  DhtOptions,
  DhtRecord,
  DhtReply,
  DhtRequest,
  DhtState,
  Entry,
  Result,
} from '@troupe/dht';
import { dht } from '@troupe/dht';
import { hashKey } from '@troupe/hash-ring';
import type { Effects, Event, NodeId, RequestId } from '@troupe/protocol';
import { HASH_MODULUS, hashEntry } from '../../../../packages/protocols/dht/src/core/data/entry.ts';
import { entriesOf } from '../../../../packages/protocols/dht/src/core/data/merkle-store.ts';
import { foldRecord } from '../../../../packages/protocols/dht/src/core/data/records.ts';
import { setOwnMemory } from '../../../../packages/protocols/dht/src/core/state/memory.ts';
import { RULES } from '../../../../packages/protocols/dht/src/core/state/rules.ts';
import { type Row, rowsOf } from '../reference/versions.ts';
import { expect } from '../run.ts';
import type { Cluster } from './cluster.ts';
import { PROPERTIES } from './properties.ts';

/** One incarnation. */
export class Host {
  readonly state: DhtState;
  readonly options: DhtOptions;
  readonly disk: DhtDurable;
  diskHealth: 'good' | 'slow' | 'failing' = 'good';
  isUp = true;
  readonly #cluster: Cluster;
  /** The entries that it has sent, by the id of their batch and their index in it. */
  readonly #writes = new Map<string, Row>();
  readonly #out: Effects<Dht>;
  readonly #clockOffset: number;
  readonly #unanswered = new Map<RequestId, DhtRequest>();
  readonly #callers = new Map<RequestId | null, (reply: DhtReply) => void>();
  #tickAt = Infinity;
  #ignored = 0;

  constructor(cluster: Cluster, options: DhtOptions, disk: DhtDurable, isRestart: boolean) {
    const { run, history } = cluster;
    const isNewProcess = run.oneIn(2, 'new process');
    const state = dht.init({ ...options, restarted: isRestart && isNewProcess }, disk.meta === null ? undefined : disk);
    this.options = options;
    this.disk = disk;
    this.state = state;
    this.#cluster = cluster;
    this.#clockOffset = run.pick('clock offset', [0, 0, 3, 40]);
    this.#out = this.#effects() as Effects<Dht>;
    this.#step({ kind: 'start', now: this.#now, restarted: isRestart && !isNewProcess });
    history.onMemberStarted(state.nextId);
  }

  get entries(): Map<string, Entry> {
    return new Map(this.state.store.leaves.flatMap((leaf) => [...(leaf?.entries ?? [])]));
  }

  get isFull(): boolean {
    return this.state.memoryProblem !== undefined;
  }

  get unanswered(): DhtRequest[] {
    return [...this.#unanswered.values()];
  }

  /** Recomputes the hashes that the store maintains incrementally. */
  auditHashes(): void {
    const { store } = this.state;
    const roots = store.roots.map((_, partition) =>
      entriesOf(store, partition).reduce(
        (hash, [key, entry]) => (hash + hashEntry(hashKey(key), entry)) % HASH_MODULUS,
        0,
      ),
    );
    expect(PROPERTIES.store, 'The roots', store.roots, roots);
  }

  receive(from: NodeId, message: DhtMessage): void {
    this.#step({ kind: 'message', now: this.#now, from, message });
  }

  /** Delivers a message that the member must count as ignored. */
  mustIgnore(from: NodeId, message: DhtMessage): void {
    this.#ignored = 0;
    this.receive(from, message);
    expect(
      PROPERTIES.input,
      'The number of ignored messages, and the changed keys',
      [this.#ignored, this.state.accessed?.changed, message],
      [1, [], message],
    );
  }

  /** Returns the reply if it is immediate. */
  ask(request: DhtRequest, onReply?: (reply: DhtReply) => void): DhtReply | undefined {
    const id = this.#cluster.run.nextId() as RequestId;
    let immediate: DhtReply | undefined;
    const batchId = this.state.nextId;
    this.#unanswered.set(id, request);
    this.#callers.set(id, (reply) => {
      this.#unanswered.delete(id);
      if (reply.kind === 'batch')
        this.#onResults(request.kind === 'store' ? request.reservation : batchId, reply.results);
      immediate = reply;
      onReply?.(reply);
    });
    this.#step({ kind: 'request', now: this.#now, id, request });
    return immediate;
  }

  setMemory(isFull: boolean): void {
    const { state } = this;
    if (!this.isUp) return;
    setOwnMemory({ state, out: this.#out, now: this.#now, rules: RULES }, isFull);
    state.memoryProblem = isFull ? 'The heap is full.' : undefined;
    this.ask({ kind: 'status' });
  }

  get #now(): Event<Dht>['now'] {
    return (this.#cluster.run.now + this.#clockOffset) as Event<Dht>['now'];
  }

  #step(event: Event<Dht>): void {
    if (!this.isUp) return;
    this.state.accessed = { changed: [], fetched: [] };
    dht.step(this.state, event, this.#out);
  }

  #onSend({ body }: DhtMessage): void {
    if (body.kind !== 'write') return;
    for (const [at, row] of rowsOf(body).entries()) {
      this.#writes.set(`${body.id} ${body.indexes[at]}`, row);
      this.#cluster.history.onStarted(...row);
    }
  }

  #onResults(batchId: number, results: readonly Result[]): void {
    const { run, history } = this.#cluster;
    for (const [index, result] of results.entries()) {
      const row = this.#writes.get(`${batchId} ${index}`);
      if (result.kind === 'failed') run.reach(result.code);
      if (result.kind !== 'written' || row === undefined) continue;
      run.reach('a write is acknowledged');
      history.onAcknowledged(...row);
    }
  }

  #effects(): Partial<Effects<Dht>> {
    const cluster = this.#cluster;
    const { self } = this.state;
    return {
      send: (to, message) => {
        this.#onSend(message);
        cluster.send(self, to, message);
      },
      reply: (to, body) => {
        this.#callers.get(to)?.(body);
      },
      indicate: (body) => {
        if (body.kind === 'propose') cluster.run.after(cluster.delay(), () => cluster.commit(body.command, this));
      },
      persist: (_, body) => {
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
