/** Generates the requests of clients and operators, and bad input. */

import {
  type Context,
  type DhtReply,
  type DhtRequest,
  dht,
  type Entry,
  type ListReply,
  type Operation,
} from '@troupe/dht';
import type { NodeId } from '@troupe/protocol';
import { mergePages } from '../../../../packages/protocols/dht/src/core/member/scan.ts';
import type { StoreRequest } from '../../../../packages/protocols/dht/src/core/messages/direct-requests.ts';
import { type Cursor, isDhtMessage } from '../../../../packages/protocols/dht/src/core/messages/messages.ts';
import { damaged, LONG_TEXTS } from '../reference/damage.ts';
import { failed, messageRule, rejectionOf, WRONG_RING } from '../reference/grammar.ts';
import { drawOptions, replicasOf } from '../reference/quorums.ts';
import { isDeleted, join } from '../reference/versions.ts';
import { attempt, check, expect, type Run } from '../run.ts';
import { requestRejection } from './admission-rules.ts';
import type { Cluster } from './cluster.ts';
import type { Host } from './host.ts';
import { PROPERTIES } from './properties.ts';

const PREFIXES = ['', '', 'k', 'k1'];

const liveKeys = (entries: ReadonlyMap<string, Entry>, prefix: string): string[] =>
  [...entries].flatMap(([key, entry]) => (key.startsWith(prefix) && !isDeleted(entry) ? [key] : [])).sort();

export class Requests {
  readonly #cluster: Cluster;
  readonly #run: Run;
  readonly #keys: readonly string[];
  /** The context of the last read of each key. */
  readonly #contexts = new Map<string, Context | null>();
  readonly #latest = new Map<string, DhtRequest>();

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    this.#run = cluster.run;
    this.#keys = ['', '0', ...Array.from({ length: this.#run.pick('keys', [4, 10, 24]) }, (_, i) => `k${i}`)];
  }

  batch(host: Host): void {
    const operations = this.#run.several(8, () => this.#operation());
    host.ask(this.#noted({ kind: 'batch', operations, token: this.#token(), epoch: this.#epoch(host) }), (reply) => {
      for (const [i, result] of reply.kind === 'batch' ? reply.results.entries() : [])
        if (result.kind === 'read') this.#contexts.set(operations[i]?.key ?? '', result.context);
    });
  }

  fetch(host: Host): void {
    const run = this.#run;
    const [keys, compared] = [run.several(6, () => this.#key()), run.several(2, () => this.#key())];
    const [durable, large] = [run.oneIn(2, 'durable'), run.oneIn(2, 'large')];
    host.ask(this.#noted({ kind: 'fetch', epoch: this.#epoch(host), keys, compared, durable, large }));
  }

  /** The second request may be late or repeated. */
  directWrite(host: Host): void {
    const run = this.#run;
    const reply = host.ask(this.#noted({ kind: 'reserve', epoch: this.#epoch(host), token: this.#token() }));
    if (reply?.kind !== 'reserved') return;
    const {
      self,
      view: { ring },
    } = host.state;
    const keys = run.several(5, () => this.#key()).filter((key) => replicasOf(ring, key).holders.includes(self));
    const options = () => ({ ...drawOptions(run, ring.layout.n), ttl: this.#ttl() });
    const store: StoreRequest = {
      ...reply,
      kind: 'store',
      writer: reply.reservation,
      offsets: run.pick('offsets', [[...keys.keys()], [...keys.keys()].reverse()]),
      keys,
      values: keys.map(() => (run.oneIn(3, 'delete') ? null : this.#value())),
      options: run.oneIn(2, 'options') ? keys.map(options) : null,
      counted: run.choose('counted', keys.length + 1),
    };
    for (const [at, key] of keys.entries()) {
      const [stamp, value, ttl] = [
        store.stamp + (store.offsets[at] as number),
        store.values[at] ?? null,
        store.options?.[at]?.ttl,
      ];
      this.#cluster.history.onStarted(
        key,
        ttl === undefined || value === null
          ? [stamp, store.writer, value]
          : [stamp, store.writer, value, store.now + ttl],
      );
    }
    const onReply = ({ kind }: DhtReply): void => {
      if (kind === 'stored') run.reach('a direct write is stored');
      if (kind === 'batch') run.reach('a direct write crosses a ring change');
    };
    run.several(2, () =>
      run.after(run.pick('write delay', [0, 5, 30, 31, 90]), () => host.ask(this.#noted(store), onReply)),
    );
  }

  administer(host: Host): void {
    const run = this.#run;
    const kind = run.pick('request', ['status', 'status', 'transfer', 'transfer', 'check', 'repair']);
    for (let left = run.oneIn(25, 'impatient operator') ? 18 : 1; left > 0; left--) host.ask({ kind } as DhtRequest);
  }

  scan(host: Host): void {
    const range = { limit: this.#run.pick('limit', [100, 1, 3]), prefix: this.#run.pick('prefix', PREFIXES) };
    if (!host.isUp) return;
    const scanned: string[] = [];
    for (let cursor: number | null = 0; cursor !== null;) {
      const reply = host.ask(this.#noted({ kind: 'scan', cursor, ...range }));
      check(PROPERTIES.scans, 'a scan is answered', reply?.kind === 'scan', reply);
      scanned.push(...reply.items.map(({ key }) => key));
      cursor = reply.cursor;
    }
    expect(PROPERTIES.scans, 'The scanned keys', scanned.sort(), liveKeys(host.entries, range.prefix));
  }

  /** Merges the pages of all members, which need not agree. */
  list(): void {
    const run = this.#run;
    const { layout, epoch } = this.#cluster.ring;
    const hosts = [...this.#cluster.hosts.values()].filter(({ isUp }) => isUp);
    const members = hosts.filter(({ state }) => !state.isOutdated);
    const [limit, prefix] = [run.pick('limit', [100, 2, 4]), run.pick('prefix', PREFIXES)];
    const range = { limit, prefix, epoch: epoch - run.choose('epoch', 2), withValues: run.oneIn(2, 'with values') };
    const spansPurge = members.some((a) => members.some((b) => a.state.generation >= b.state.generation + 2));
    const listed: string[] = [];
    for (let cursor: Cursor | null = [0, null], left = this.#keys.length; cursor !== null; left--) {
      const request = this.#noted({ kind: 'list', cursor, ...range });
      const pages = hosts
        .map((host) => host.ask(request))
        .filter((reply): reply is ListReply => reply?.kind === 'list');
      const page = mergePages(layout, pages, limit);
      expect(PROPERTIES.scans, 'Whether a page must be repeated', page === undefined, spansPurge);
      if (page === undefined) return;
      check(PROPERTIES.scans, 'a page is bounded and advances', page.keys.length <= limit && left >= 0, page);
      const isLast = page.keys.length < limit && pages.every((each) => each.cursor === null);
      check(PROPERTIES.scans, 'the last page has no cursor', !isLast || page.cursor === null, page);
      listed.push(...page.keys);
      cursor = page.cursor;
    }
    const merged = new Map<string, Entry>();
    for (const { entries } of members)
      for (const [key, entry] of entries) merged.set(key, join(merged.get(key), entry));
    expect(PROPERTIES.scans, 'The listed keys', listed.sort(), liveKeys(merged, prefix));
  }

  badRequests(host: Host): void {
    const { ring, ids } = this.#cluster;
    const others: DhtRequest[] = [
      { kind: 'ring', ring },
      { kind: 'suspect', members: ids },
    ];
    const original = this.#run.pick('request', [...others, ...this.#latest.values()]);
    for (const request of damaged(this.#run, original, original.kind === 'store' ? LONG_TEXTS : [])) {
      const code = requestRejection(ring.layout, request);
      if (code !== undefined && host.isUp)
        expect(PROPERTIES.input, 'The reply', [host.ask(request), request], [failed(code), request]);
    }
  }

  /** Repeats an earlier message: unchanged, damaged, from another store, and from a sender that may not send it. */
  badMessages(): void {
    const run = this.#run;
    const { sent, ring, ids } = this.#cluster;
    if (sent.size === 0) return;
    const packets = run.pick('kind', [...sent.values()]);
    const { from, to, message } = run.pick('message', packets.slice(-run.pick('age', [1, 20])));
    const host = this.#cluster.host(to);
    const isValid = messageRule(ring.layout);
    if (!host.isUp) return;
    for (const variant of damaged(run, message)) {
      expect(
        PROPERTIES.input,
        'The validity',
        [isDhtMessage(ring.layout, variant), variant],
        [isValid(variant), variant],
      );
      if (!isValid(variant)) host.mustIgnore(from, variant);
    }
    host.mustIgnore(from, { ...message, store: 'other' });
    if (host.options.origin !== undefined) host.mustIgnore(from, { ...message, origin: 'other' });
    host.receive(from, { ...message, body: { kind: 'ring', ring: this.#foreignRing() } });
    const hasOneSender = ['purge', 'transferred'].includes(message.body.kind);
    host.receive(hasOneSender ? run.pick('sender', ids) : ('stranger' as NodeId), message);
    host.receive(from, message);
  }

  badStart({ options, disk }: Host): void {
    if (disk.meta === null) return;
    const mistake = this.#run.pick('mistake', [{ self: 'other' as NodeId }, { ring: this.#foreignRing() }]);
    expect(
      PROPERTIES.input,
      'A start with the wrong records',
      attempt(() => dht.init({ ...options, ...mistake }, disk)),
      WRONG_RING,
    );
  }

  #foreignRing(): Cluster['ring'] {
    const { ring } = this.#cluster;
    return { ...ring, epoch: ring.epoch + 1, layout: { ...ring.layout, points: 5 } };
  }

  #noted(request: DhtRequest): DhtRequest {
    this.#latest.set(request.kind, request);
    return request;
  }

  #operation(): Operation {
    const run = this.#run;
    const { layout } = this.#cluster.ring;
    const key = run.oneIn(40, 'strong key') ? 'strong' : this.#key();
    const kind = run.pick('operation', ['get', 'put', 'get', 'put', 'delete']);
    const context = run.oneIn(4, 'blind write') ? undefined : this.#contexts.get(key);
    const common = { key, context, ...drawOptions(run, layout.n) };
    const operation: Operation =
      kind === 'put' ? { kind, ...common, value: this.#value(), ttl: this.#ttl() } : { kind, ...common };
    if (!run.oneIn(40, 'invalid operation')) return operation;
    return run.pick(
      'damage',
      damaged(run, operation).filter((each) => rejectionOf(layout, each) !== undefined),
    );
  }

  #key(): string {
    return this.#run.pick('key', this.#keys);
  }

  /** Every value is distinct. */
  #value(): string {
    return `v${this.#run.nextId()}`.padEnd(this.#run.pick('value length', [6, 6, 8, 8, 40, 40, 12_000]), '.');
  }

  #ttl(): number | undefined {
    const expires = this.#cluster.ring.layout.conflicts === 'last-writer' && this.#run.oneIn(4, 'expires');
    return expires ? this.#run.pick('ttl', [1, 10, 30, 100, 1_500]) : undefined;
  }

  #token(): number {
    return this.#run.oneIn(8, 'token') ? this.#cluster.host().state.clock + this.#run.pick('lead', [0, 50_000]) : 0;
  }

  #epoch({ state }: Host): number {
    return state.view.ring.epoch + this.#run.pick('epoch', [0, 0, 0, 0, 0, -1, 1]);
  }
}
