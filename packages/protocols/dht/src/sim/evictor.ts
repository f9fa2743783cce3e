/** A client that scans the store and deletes the oldest keys beyond a limit, as a cache would. */

import { mergePages } from '../core/member/scan.ts';
import type { Cursor } from '../core/messages/messages.ts';
import { activeMembers, type Level, type Ring } from '../index.ts';
import { EVICTOR, REGISTER } from './history.ts';
import { RandomClient, type Workload } from './random-client.ts';

const KEYS_MAX = 2;
const PAGE_KEYS = 3;
const PAUSE_TICKS_MAX = 80;

export class Evictor {
  readonly #workload: Workload;
  readonly #session: RandomClient;
  #ring: Ring;

  constructor(workload: Workload) {
    this.#workload = workload;
    this.#session = new RandomClient(EVICTOR, workload);
    this.#ring = workload.ring;
  }

  run(done: () => void): void {
    const workload = this.#workload;
    const { world } = workload.remote;
    if (world.now >= workload.endsAt) return done();
    const again = (): void => world.after(1 + world.choose('eviction pause', PAUSE_TICKS_MAX), () => this.run(done));
    const began = workload.events++;
    this.#list([0, null], [], (keys) => {
      if (keys === undefined) return again();
      workload.listings.push({ keys, began, ended: workload.events++ });
      const evictable = keys.filter((key) => !key.startsWith(REGISTER)).sort((a, b) => serialOf(a) - serialOf(b));
      if (evictable.length > KEYS_MAX) this.#evict(evictable[0] as string, again);
      else again();
    });
  }

  #evict(key: string, done: () => void): void {
    const level = this.#workload.families.find(([prefix]) => key.startsWith(prefix))?.[1] as Level;
    this.#session.submit({ kind: 'get', key, level }, (read) => {
      if (read.kind === 'read') this.#session.submit({ kind: 'delete', key, level, context: read.context }, done);
      else done();
    });
  }

  /** Gives up, with `undefined`, if a page is incomplete. */
  #list(cursor: Cursor, keys: readonly string[], done: (keys: readonly string[] | undefined) => void): void {
    const { epoch, layout } = this.#ring;
    const ids = activeMembers(this.#ring).map(({ id }) => id);
    this.#workload.remote.members(ids, { kind: 'list', cursor, limit: PAGE_KEYS, prefix: '', epoch }, (replies) => {
      const lists = replies.filter((reply) => reply.kind === 'list');
      for (const { ring } of lists) if (ring !== null && ring.epoch > this.#ring.epoch) this.#ring = ring;
      const pages = lists.filter(({ ring }) => ring === null);
      const page = pages.length === ids.length ? mergePages(layout, pages, PAGE_KEYS) : undefined;
      if (page === undefined) done(undefined);
      else if (page.cursor === null) done([...keys, ...page.keys]);
      else this.#list(page.cursor, [...keys, ...page.keys], done);
    });
  }
}

function serialOf(key: string): number {
  return Number(key.slice(key.lastIndexOf('-') + 1));
}
