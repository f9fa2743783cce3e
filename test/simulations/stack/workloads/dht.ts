/** A DHT with three replicas. Each ordinary key is written once, so a lost write shows. Strong keys are linearizable. */
import { keyValue } from '@troupe/check';
import * as dht from '@troupe/dht/service';
import { type ErrorCode, isTroupeError } from '@troupe/protocol';
import { backup, CHANGED_MEMBER } from '../administration.ts';
import { CallHistory } from '../call-history.ts';
import { idOf, keyFor, valueFor } from '../values.ts';
import { type Caller, defineWorkload, type Result, THREE } from '../workload.ts';

const STRONG = 'strong/';
const LEVELS = ['eventual', 'read-your-writes', 'monotonic-reads', 'causal'] as const;
const SLOPPY_LEVELS: readonly dht.Level[] = ['eventual', 'monotonic-reads'];
const KEYS_PER_READ = 50;
const BURST = 6;
const SCAN_LIMIT = 20;
const LIST = `${STRONG}list`;
/** How long a write that only hints hold may take to appear, once the replicas agree. */
const HINT_TICKS = 20_000;

type DhtCaller = Caller<dht.DhtHandle<string>>;
type Outcome = Result<unknown>['type'];

class DhtHistory extends CallHistory {
  /** The outcomes of the one put and the optional delete of each ordinary key. */
  readonly writes = new Map<number, { put: Outcome; delete: Outcome; level: dht.Level; token: number }>();
  readonly reads: { id: number; found: number | null; isFinal: boolean }[] = [];
  listed: readonly string[] = [];
  scanned: readonly string[] = [];
  /** The ids that updates have appended to one strong key, and its value at the end. */
  readonly updates = new Map<number, Outcome>();
  updated: readonly number[] = [];
}

const keyOf = (id: number): string => `key/${id}`;

export const dhtWorkload = defineWorkload({
  name: 'dht',
  processes: THREE,
  hasAnySize: true,
  probe: ['put', [`${STRONG}probe`, 0, 'strong']],
  refills: true,
  storeFolders: ['members', 'raft'],
  start: (system, placement): Promise<DhtCaller['handle']> =>
    dht.start<string>(system, {
      ...placement,
      strongPrefixes: [STRONG],
      // Few partitions are cheaper, but leave out most of the replica sets of a large group.
      ...((placement.processes?.length ?? 0) <= 5 && { partitions: 16 }),
      quorumTimeout: 500,
    }),
  attach: (ctx) => dht.attach<string>(ctx),
  operations: {
    backup,
    async changeMembers({ handle, options }: DhtCaller, _: null) {
      const store = handle as dht.DhtStore<string>;
      const unlessDone = (code: ErrorCode) => (error: unknown) => isTroupeError(error, code) || Promise.reject(error);
      await store.join('main', options).catch(unlessDone('TROUPE_DHT_DUPLICATE_MEMBER'));
      await store.leave(CHANGED_MEMBER, options).catch(unlessDone('TROUPE_DHT_NOT_MEMBER'));
      await store.rebalanced(options);
    },
    put: async ({ handle, options, settings }: DhtCaller, [key, id, level]: [string, number, dht.Level]) => {
      await handle.put(key, valueFor(id, settings), { ...options, level });
      return handle.sessionToken;
    },
    get: async ({ handle, options, settings }: DhtCaller, [key, level]: [string, dht.Level]) =>
      idOf(await handle.get(key, { ...options, level }), settings),
    putAll: async ({ handle, options, settings }: DhtCaller, ids: readonly number[]) =>
      void (await Promise.all(
        ids.map((id) => handle.put(keyOf(id), valueFor(id, settings), { ...options, level: 'causal' })),
      )),
    getAll: async ({ handle, options, settings }: DhtCaller, ids: readonly number[]) =>
      (await handle.getMany(ids.map(keyOf), options)).map((value) => idOf(value, settings)),
    append: ({ handle, options }: DhtCaller, id: number) =>
      handle.update(LIST, (list = '') => `${list} ${id}`, options),
    list: ({ handle, options }: DhtCaller, _: null) => handle.get(LIST, options),
    scan: ({ handle, options }: DhtCaller, cursor: string | undefined) =>
      handle.scan({ ...options, prefix: 'key/', cursor, limit: SCAN_LIMIT }),
    async delete({ handle, options }: DhtCaller, [key, level, token]: [string, dht.Level, number]) {
      handle.resume(token);
      await handle.delete(key, { ...options, level });
    },
    create: ({ handle, options, settings }: DhtCaller, [key, id]: [string, number]) =>
      handle.compareAndSet(key, undefined, valueFor(id, settings), options),
    keys: ({ handle, options }: DhtCaller, _: null) => handle.keys('key/', options),
    status: async ({ handle, options }: DhtCaller, _: null) => void (await handle.status(options)),
    repair: async ({ handle, options }: DhtCaller, _: null) => void (await handle.repair(options)),
    async hasConverged({ handle, options }: DhtCaller, _: null) {
      const { differences, unreachable } = await handle.check(options);
      return differences === 0 && unreachable.length === 0;
    },
  },
  history: () => new DhtHistory(),
  async operate(client, history) {
    const id = client.nextId();
    const level = client.pick('level', LEVELS);
    const choice = client.choose('operation', 40);
    if (choice === 0) {
      const ids = Array.from({ length: BURST }, () => client.nextId());
      // The error of one put says nothing about the others.
      const put = (await client.call('putAll', ids)).type === 'ok' ? 'ok' : 'info';
      for (const each of ids) history.writes.set(each, { put, delete: 'fail', level: 'causal', token: 0 });
      return;
    }
    if (choice < 3) return history.updates.set(id, (await client.call('append', id)).type);
    if (choice < 16) {
      const result = await client.call('put', [keyOf(id), id, level]);
      // Under faults, a sloppy write may reach only fallbacks. The session token then orders the delete after it.
      const token = result.type === 'ok' && SLOPPY_LEVELS.includes(level) ? result.value : 0;
      return history.writes.set(id, { put: result.type, delete: 'fail', level, token });
    }
    if (choice < 30 && history.writes.size > 0) {
      const [earlier, write] = client.pick('earlier', [...history.writes].slice(-20));
      if (choice < 18 && write.delete === 'fail') {
        write.delete = 'info';
        write.delete = (await client.call('delete', [keyOf(earlier), write.level, write.token])).type;
        return;
      }
      const result = await client.call('get', [keyOf(earlier), level]);
      return result.type === 'ok' && history.reads.push({ id: earlier, found: result.value, isFinal: false });
    }
    if (choice === 39) return client.call(client.pick('inspection', ['status', 'keys', 'repair']), null);
    const key = STRONG + keyFor(id, 0);
    if (choice % 3 === 0) return history.add(client.id, { f: 'get', key }, () => client.call('get', [key, 'strong']));
    if (choice === 31)
      return history.add(client.id, { f: 'cas', key, value: [null, id] }, () => client.call('create', [key, id]));
    return history.add(client.id, { f: 'put', key, value: id }, () => client.call('put', [key, id, 'strong']));
  },
  async finish(client, history) {
    await client.until('hasConverged', null, (has) => has);
    const all = [...history.writes.keys()];
    for (let from = 0; from < all.length; from += KEYS_PER_READ) {
      const ids = all.slice(from, from + KEYS_PER_READ);
      const isExpected = (id: number, found: number | null | undefined): boolean => {
        const write = history.writes.get(id);
        return write?.put !== 'ok' || write.delete === 'info' || found === (write.delete === 'ok' ? null : id);
      };
      const deadline = client.now + HINT_TICKS;
      const isSettled = (found: readonly (number | null)[]) =>
        client.now > deadline || ids.every((id, at) => isExpected(id, found[at]));
      const found = await client.until('getAll', ids, isSettled);
      history.reads.push(...ids.map((id, at) => ({ id, found: found[at] ?? null, isFinal: true })));
    }
    for (const key of history.keys)
      await history.addFinal(client.id, { f: 'get', key }, () => client.until('get', [key, 'strong']));
    history.listed = await client.until('keys', null);
    for (let cursor: string | undefined, isOver = false; !isOver; isOver = cursor === undefined) {
      const page: dht.KeyPage = await client.until('scan', cursor);
      history.scanned = [...history.scanned, ...page.keys];
      ({ cursor } = page);
    }
    history.updated = ((await client.until('list', null)) ?? '').split(' ').slice(1).map(Number);
    client.reach('the replicas converge');
  },
  promises: {
    'strong keys are linearizable': (history) => history.isLinearizable(keyValue()),
    'a read returns only a value that may have been written': ({ reads, writes }) => {
      const wrong = reads.find(({ id, found }) => found !== null && (found !== id || writes.get(id)?.put === 'fail'));
      return wrong === undefined || `${JSON.stringify(wrong)} after ${JSON.stringify(writes.get(wrong.id))}`;
    },
    'an update applies once': ({ updates, updated }) => {
      const allowed = { ok: [1], info: [0, 1], fail: [0] };
      const wrong = [...updates].find(
        ([id, type]) => !allowed[type].includes(updated.filter((each) => each === id).length),
      );
      return wrong === undefined || `the update ${wrong[0]} was '${wrong[1]}', and the list is [${updated}]`;
    },
    'no acknowledged write is lost': ({ reads, writes, listed, scanned }) => {
      for (const { id, found } of reads.filter(({ isFinal }) => isFinal)) {
        const write = writes.get(id);
        if (write?.put !== 'ok') continue;
        if (write.delete === 'fail' && found !== id) return `${keyOf(id)} is missing`;
        const isListed = listed.includes(keyOf(id));
        if (write.delete === 'fail' && !isListed) return `keys() omits ${keyOf(id)}`;
        const pages = scanned.filter((key) => key === keyOf(id)).length;
        if (write.delete !== 'info' && pages !== Number(isListed)) return `scan() lists ${keyOf(id)} ${pages} times`;
        if (write.delete !== 'ok') continue;
        if (found !== null) return `${keyOf(id)} has a value after its delete`;
        if (isListed) return `keys() lists ${keyOf(id)}`;
      }
      return true;
    },
  },
  sometimes: ['the replicas converge'],
});
