/** The models of a client that reads a quorum of tables, and of the registry of tables. */

import { createRing, type Operation, partitionOf, placementOf, type Register } from '@troupe/dht';
import { hashKey } from '@troupe/hash-ring';
import { QuorumReader } from '../../../packages/protocols/dht/src/service/shared-reads/quorum-reader.ts';
import { ReadTable, TableWriter } from '../../../packages/protocols/dht/src/service/shared-reads/read-table.ts';
import { TableRegistry } from '../../../packages/protocols/dht/src/service/shared-reads/table-registry.ts';
import type { Trial } from './trial.ts';

interface Copy {
  readonly entry: Register;
  readonly token: number;
  readonly isDurable: boolean;
}

const MEMBERS = [...'abcd'];
const RETRY_TICKS = 3;
const CLOCK_OFFSET = 2;

/** A read succeeds if the first replicas that can answer have the same version, which has not expired. */
export function quorumReader(trial: Trial): void {
  const conflicts = trial.oneIn(8) ? 'siblings' : 'last-writer';
  const ringAt = (epoch: number) => {
    const layout = { store: 'store', partitions: 4, points: 4, conflicts, strongPrefixes: ['!'] } as const;
    return { ...createRing(layout, MEMBERS.toSpliced(trial.choose(5), 1)), epoch };
  };
  const session = { ring: ringAt(1), token: 0, resume: (token: number) => void (session.token = token) };
  const tables = new Map<string, TableWriter>();
  const requests = new Map<string, () => void>();
  const reader = new QuorumReader(
    session,
    { level: 'eventual', r: 2, w: 2, sloppy: false },
    {
      retryTicks: RETRY_TICKS,
      open: (member, done) =>
        requests.set(member, () => {
          const table = new TableWriter(512);
          tables.set(member, table);
          done({ table, clockOffset: CLOCK_OFFSET });
        }),
    },
  );
  let placement = placementOf(session.ring);
  for (let now = 0; now < 150; now++) {
    if (trial.oneIn(25)) {
      session.ring = ringAt(session.ring.epoch + 1);
      placement = placementOf(session.ring);
    }
    if (trial.oneIn(6)) tables.get(trial.pick(MEMBERS))?.close();
    const key = trial.pick([...'uvwxyz!']);
    const options = trial.pick<Pick<Operation, 'r' | 'level'>>([{}, {}, { r: trial.choose(4) }, { level: 'causal' }]);
    const kind = trial.oneIn(12) ? 'delete' : 'get';
    const copies = new Map([...tables].map(([id, table]) => [id, fill(trial, table, key, session.ring.epoch, now)]));
    const isEligible = kind === 'get' && key !== '!' && options.r !== 0 && conflicts === 'last-writer';
    const owners = isEligible ? (placement[partitionOf(session.ring.layout, key)]?.owners ?? []) : [];
    const quorum = consult(owners, copies, options, now);
    session.token = 0;
    const value = quorum[0]?.entry[2];
    const expected =
      value === undefined ? undefined : { kind: 'read', values: value === null ? [] : [value], context: null };
    trial.expect('a quorum read', reader.read({ kind, key, ...options }, now), expected);
    trial.expect('the session token', session.token, Math.max(0, ...quorum.map(({ token }) => token)));
    trial.expect(
      'the counted reads',
      tables.values().reduce((sum, table) => sum + table.takeReads(), 0),
      Math.min(1, quorum.length),
    );
    for (const deliver of requests.values()) if (!trial.oneIn(3)) deliver();
    requests.clear();
  }
}

/** Gives a table the usual version of a key, another version or none. */
function fill(trial: Trial, table: TableWriter, key: string, epoch: number, now: number): Copy | undefined {
  table.clear(epoch);
  if (table.isClosed || trial.oneIn(8)) return undefined;
  const value = now % 5 === 0 ? null : `${now}`;
  const others: Register[] = [
    [2, 1, 'later'],
    [1, 2, 'concurrent'],
    [1, 1, null],
    [1, 1, value, now + CLOCK_OFFSET + trial.choose(2)],
  ];
  const copy: Copy = {
    entry: trial.oneIn(4) ? trial.pick(others) : [1, 1, value],
    token: trial.choose(100),
    isDurable: !trial.oneIn(4),
  };
  table.set(key, hashKey(key), copy.entry, copy.token);
  table.markFlushed();
  if (copy.isDurable) table.markDurable();
  return copy;
}

/** Returns the copies that decide a read, if any do. */
function consult(
  owners: readonly string[],
  copies: ReadonlyMap<string, Copy | undefined>,
  { r = 2, level }: Pick<Operation, 'r' | 'level'>,
  now: number,
): Copy[] {
  const quorum: Copy[] = [];
  for (const id of owners) {
    const copy = copies.get(id);
    if (copy === undefined) continue;
    const [, , value, expiresAt = Infinity] = copy.entry;
    if ((value !== null && expiresAt <= now + CLOCK_OFFSET) || value !== (quorum[0] ?? copy).entry[2]) break;
    if ((copy.isDurable || level !== 'causal') && quorum.push(copy) === r) return quorum;
  }
  return [];
}

/** No client keeps an open table of a member that has stopped or crashed, even if that happened during its request. */
export async function tableRegistry(trial: Trial): Promise<void> {
  const [current, issued] = [new Map<string, TableWriter>(), new Map<SharedArrayBuffer, string>()];
  let [fault, now] = ['', 0];
  const end = (name: string, how: string): void => {
    if (how === 'stop') current.get(name)?.close();
    current.delete(name);
    if (how === 'crash') registry.onNodeDown(MEMBERS.indexOf(name));
  };
  const share = (name: string) => {
    const table = current.get(name) ?? new TableWriter(512);
    current.set(name, table);
    if (fault === 'stop' || fault === 'crash') end(name, fault);
    return { buffer: table.buffer, now: now + CLOCK_OFFSET - 1 };
  };
  type Handlers = Record<string, { handle(from: number, message: unknown): unknown }>;
  const registry: TableRegistry = new TableRegistry({
    control: {
      register: (handlers: Handlers) => ({
        call: (from: number, message: { op: string }) => handlers[message.op]?.handle(from, message),
      }),
    },
    nodes: { isRemote: () => fault === 'remote' },
    nodeName: (index: number) => MEMBERS[index],
    use: () => ({
      find: (node: string) => (fault === 'absent' ? undefined : { node, ask: { request: () => share(node) } }),
    }),
    timers: { now: () => now },
    host: { turns: {} },
  } as never);
  for (; now < 40; now++) {
    if (trial.oneIn(3)) end(trial.pick(MEMBERS), trial.pick(['stop', 'crash']));
    const name = trial.pick(MEMBERS);
    const isKnown = current.has(name);
    fault = trial.oneIn(2) ? trial.pick(['remote', 'absent', 'stop', 'crash']) : '';
    const opened = await registry.open(name);
    trial.expect(
      'the clock offset of a table',
      opened?.clockOffset,
      fault === '' || (isKnown && fault !== 'remote') ? CLOCK_OFFSET : undefined,
    );
    if (opened !== undefined) issued.set((opened.table as ReadTable).buffer, name);
    for (const [buffer, owner] of issued)
      trial.expect('a table is closed', new ReadTable(buffer).isClosed, buffer !== current.get(owner)?.buffer);
  }
}
