import * as dht from 'troupe/dht';
import { startEntities } from 'troupe/entity';
import * as lock from 'troupe/lock';
import * as paxos from 'troupe/paxos';
import * as pbft from 'troupe/pbft';
import * as queue from 'troupe/queue';
import * as raft from 'troupe/raft';
import * as saga from 'troupe/saga';
import * as workflow from 'troupe/workflow';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { withLeftovers } from '../leftovers.ts';
import { inspected } from './fixtures/client.ts';
import {
  Box,
  BulkMails,
  Loan,
  Mails,
  Note,
  outside,
  PaxosStore,
  PbftStore,
  RaftStore,
  Trip,
  useOutside,
} from './fixtures/definitions.ts';

const POLL = { timeout: 20_000 };
const onMain = (...ids: string[]) => Object.fromEntries(ids.map((id) => [id, 'main']));
const names = ({ rows }: { rows: { name: string }[] }) => rows.map(({ name }) => name);

function breakOutside(): void {
  outside.isBroken = true;
  onTestFinished(() => void (outside.isBroken = false));
}

describe('the actors', () => {
  it('are sorted, searched and paged among thousands', async () => {
    const { system, get } = await inspected({}, { drainTimeout: 0 });
    const spawn = (name: string) => system.spawn(Box, 0, { name, shutdown: 0 });
    const [deep, flaky, busy] = [await spawn('deep'), await spawn('flaky'), await spawn('busy')];
    await Promise.all(Array.from({ length: 9_000 }, (_, index) => spawn(`idle-${index}`)));
    withLeftovers(system);
    for (let count = 0; count < 4; count++) deep.tell.wait();
    await flaky.ask.fail('oops').catch(() => {});
    await flaky.ask.touch('');
    expect(system.kernel.dispatcher.onBatch).toBeUndefined();

    const byDepth = await get('actors', { sort: 'depth' });
    expect(byDepth).toMatchObject({ total: 9_003, rows: { length: 50, 0: { name: 'deep', depth: 3 } } });
    expect((await get('actors', { sort: 'restarts' })).rows[0]).toMatchObject({ name: 'flaky', restarts: 1 });
    const busiest = () => busy.ask.touch('').then(async () => names(await get('actors'))[0]);
    await expect.poll(busiest, POLL).toBe('busy');
    const pages = await Promise.all(['0', '50', '100'].map((offset) => get('actors', { search: 'IDLE-12', offset })));
    expect(new Set(pages.flatMap(names)).size).toBe(111);
  });

  it('form a tree across nodes, which can be read again after a kill', async () => {
    const { system, get, post } = await inspected({ actions: true, state: true }, { nodes: 1 });
    await (await system.spawn(Box, new Map([['a', 1]]), { name: 'parent', node: 'n1' })).ask.adopt('child');
    const { rows } = await get('children', { node: 'main', id: '0' });
    expect(rows).toMatchObject([{ name: 'parent', node: 'n1', hasChildren: true }]);
    const parent = { node: 'n1', id: rows[0].id };
    expect(names(await get('children', parent))).toEqual(['child']);
    await post('kill', { node: 'n1' });
    const state = () => get('actor', parent).then(({ values }) => values[0].value, String);
    await expect.poll(state, POLL).toEqual({ contents: { a: 1 } });
    const node = async () => (await get('overview')).processes[0].overview.nodes[1];
    await expect.poll(node, POLL).toMatchObject({ name: 'n1', crashes: 1, actors: 1, heap: expect.any(Number) });
  });

  it('are found as the list and the log spell them', async () => {
    const { system, get } = await inspected();
    await system.spawn(Box, 0, { name: 'Orders' });
    const unnamed = String(await system.spawn(Box, 0));
    const found = async (search: string) => names(await get('actors', { search }));
    for (const search of [unnamed, unnamed.replace('main/', '')]) expect(await found(search)).toEqual([undefined]);
    for (const search of ['orders ', ' ORDERS', 'main/Orders', 'box orders'])
      expect(await found(search)).toEqual(['Orders']);
    expect(await found('main')).toEqual([]);
  });

  it('count their own restarts and those of their node', async () => {
    const { system, get } = await inspected({}, { nodes: 1 });
    const box = await system.spawn(Box, 0, { name: 'box', node: 'n1' });
    const restarts = async () => (await get('actors', { search: 'box' })).rows[0]?.restarts;
    for (const count of [2, 4]) {
      await box.ask.fail('oops').catch(() => {});
      await box.ask.touch('');
      await system.kill('n1');
      await expect.poll(restarts, POLL).toBe(count);
    }
  });

  it('of one supervisor are paged to the last', async () => {
    const { system, get } = await inspected();
    for (let index = 0; index < 1_060; index++) await system.spawn(Box, 0, { name: `box-${index}` });
    const page = await get('children', { node: 'main', id: '0', offset: '1050' });
    expect([names(page).at(-1), page.hasMore]).toEqual(['box-1059', false]);
  });

  it('of services never show their state', async () => {
    const { system, get } = await inspected({ state: true }, { nodes: 1 });
    const keys = pbft.generateKeys({ nodes: ['a', 'b', 'c', 'd'] });
    await pbft.start(system, { machine: PbftStore, nodes: onMain('a', 'b', 'c', 'd'), keys, storage: 'memory' });
    await saga.start(system, { saga: Trip, node: 'n1', storage: 'memory', env: { password: 'private' } });
    const { rows } = await get('actors');
    expect(rows.map(({ type }: any) => type)).toEqual(expect.arrayContaining(['PbftStore', 'Trip']));
    for (const { node, id, type } of rows)
      expect(await get('actor', { node, id }), type).toMatchObject({ isInternal: true, values: [] });
  });

  it('are recorded as a diagram that a sandbox isolates', async () => {
    const { system, get, url } = await inspected({}, { trace: true });
    const [box, other] = [
      await system.spawn(Box, 0, { name: '<b>box' }),
      await system.spawn(Box, 0, { name: 'other' }),
    ];
    const timer = setInterval(() => [box, other].map((each) => each.tell.touch('private')), 20);
    const { id } = await get('record', { search: '<b>', lanes: 'actors' }).finally(() => clearInterval(timer));
    const response = await fetch(new URL(`diagram${url.search}&id=${id}`, url));
    expect(response.headers.get('content-security-policy')).toContain('sandbox allow-scripts;');
    const html = await response.text();
    expect(html).toContain('touch');
    expect(html).not.toMatch(/<b>box|private|main\/other/);
  });
});

describe('the protocols', () => {
  it('show the role of each member, and transfer leadership', async () => {
    const { system, get, post } = await inspected({ actions: true });
    const common = { nodes: onMain('a', 'b', 'c'), storage: 'memory' } as const;
    await raft.start(system, { machine: RaftStore, ...common });
    await paxos.start(system, { machine: PaxosStore, ...common });
    await pbft.start(system, { machine: PbftStore, ...common, nodes: onMain('a', 'b', 'c', 'd') });
    const roles = async () =>
      (await get('groups')).groups.map(({ members }: any) =>
        members
          .map(({ role }: any) => role)
          .sort()
          .join(),
      );
    const elected = 'follower,follower,leader';
    await expect.poll(roles, POLL).toEqual([elected, elected, 'backup,backup,backup,primary']);
    expect(await get('groups', { search: 'PBFT ' })).toMatchObject({ total: 1 });
    const members = async () => (await get('groups', { search: 'Raft' })).groups[0].members;
    const { id } = (await members()).find(({ role }: any) => role === 'follower');
    await post('transfer', { kind: 'raft', name: 'RaftStore', to: id });
    expect(await members()).toContainEqual(expect.objectContaining({ id, role: 'leader', node: 'main' }));
  });

  it('show the owners of the ring, and the waiters of a lock', async () => {
    const { system, get } = await inspected();
    await (await dht.start(system, { nodes: onMain('a', 'b', 'c') })).put('key', 1, { w: 3 });
    const ring = await get('ring', { name: 'dht' });
    expect(ring.members).toMatchObject(['a', 'b', 'c'].map((id) => ({ id, role: 'active', keys: 1, replicas: 256 })));
    expect(new Set(ring.owners)).toEqual(new Set([0, 1, 2]));

    const locks = await lock.start(system);
    await locks.lock('door', { owner: 'ann' });
    locks.lock('door', { owner: 'bob' }).catch(() => {});
    const held = [{ key: 'door', owner: 'ann', waiters: ['bob'], waiting: 1 }];
    await expect.poll(() => get('locks', { name: 'locks' }), POLL).toMatchObject(held);
  });
});

describe('stored data', () => {
  it('lists entities by prefix and page, and reads one', async () => {
    const { system, get } = await inspected({ state: true });
    await startEntities(system, { entities: [Note], storage: 'memory' });
    const keys = ['a', ...Array.from({ length: 300 }, (_, index) => `a${1_000 + index}`), 'b'];
    await Promise.all(keys.map((key) => system.entity(Note, key).ask.write(`text of ${key}`)));
    await Promise.all(keys.splice(60, 200).map((key) => system.entity(Note, key).ask.erase()));
    const found: string[] = [];
    for (let page = { next: undefined, rows: [] }; page.next !== null; found.push(...page.rows))
      page = await get('entities', {
        name: 'entities',
        search: 'a',
        ...(page.next === undefined ? {} : { after: page.next }),
      });
    expect(found).toEqual(keys.slice(0, -1));
    expect(await get('entity', { name: 'entities', id: 'b' })).toMatchObject({
      values: [{ value: { text: 'text of b' } }],
      reminders: [{ handler: 'erase', repeats: 'once' }],
    });
    await expect(get('entity', { name: 'entities', id: 'a1100' })).rejects.toThrow(/^404/);
  });

  it('opens and pages through keys and ids that contain credentials, without showing them', async () => {
    const { system, get } = await inspected({ state: true });
    await startEntities(system, { entities: [Note], storage: 'memory' });
    const trips = await saga.start(system, { saga: Trip, node: 'main', storage: 'memory', env: { password: '' } });
    for (let index = 10; index < 62; index++) {
      const id = `ftp://ann:private${index}@host`;
      await Promise.all([system.entity(Note, id).ask.write(`${index}`), trips.run({ city: `${index}` }, { id })]);
    }
    for (const [list, one, service, value] of [
      ['entities', 'entity', { name: 'entities' }, { text: '61' }],
      ['runs', 'run', { kind: 'saga', name: 'Trip' }, { city: '61' }],
    ] as const) {
      const first = await get(list, service);
      const { rows } = await get(list, { ...service, after: first.next });
      expect(rows).toHaveLength(2);
      const detail = await get(one, { ...service, id: rows[1].id ?? rows[1] });
      expect(detail.values[0].value).toEqual(value);
      expect(JSON.stringify([first, rows, detail])).not.toContain('private');
    }
  });

  it('lists many sagas while old ones are forgotten, and counts no health check as a queued message', async () => {
    const { system, get } = await inspected();
    const options = { node: 'main', storage: 'memory', env: { password: '' }, finishedMax: 1_100 } as const;
    const trips = await saga.start(system, { saga: Trip, ...options });
    const ids = Array.from({ length: 1_100 }, (_, index) => String(1_000 + index));
    // The saga that finishes first is forgotten first.
    await trips.run({ city: 'Oslo' }, { id: '1000' });
    await Promise.all(ids.slice(1).map((id) => trips.run({ city: 'Oslo' }, { id })));
    expect(await get('runs', { kind: 'saga', name: 'Trip' })).toMatchObject({ next: '1049' });
    await trips.run({ city: 'Rome' }, { id: 'new' });
    expect((await trips.list()).map(({ id }) => id)).toEqual([...ids.slice(1), 'new']);
    expect((await trips.metrics()).stored).toMatchObject({ running: 0, completed: 1_100 });
    expect((await get('overview')).processes[0].overview.nodes[0].depth).toBe(0);
  });

  it('finds a parked saga, and retries it', async () => {
    const { system, get, post } = await inspected({ actions: true });
    const trips = await saga.start(system, { saga: Trip, node: 'main', storage: 'memory', env: { password: '' } });
    await trips.run({ city: 'Oslo' }, { id: 'trip' });
    breakOutside();
    await trips.run({ city: 'Rome' }, { id: 'trip-2' });
    const service = { kind: 'saga', name: 'Trip' };
    expect((await get('runs', { ...service, search: 'trip' })).rows).toMatchObject([{ id: 'trip' }, { id: 'trip-2' }]);
    expect((await get('runs', { ...service, status: 'failed' })).rows).toMatchObject([{ id: 'trip-2' }]);
    const run = { ...service, id: 'trip-2' };
    const steps = [{ name: 'book', status: 'parked', error: 'The outside is broken.' }, { name: 'pay' }];
    expect(await get('run', run)).toMatchObject({ canRetry: true, canCancel: false, steps });
    // A parked action, which takes four crashes to produce, differs from this saga in having no failure.
    const parked = { ...(await trips.get(run.id)), failure: null };
    vi.spyOn(trips, 'get').mockResolvedValueOnce(parked as never);
    expect(await get('run', run)).toMatchObject({ canRetry: true, canCancel: true });
    outside.isBroken = false;
    await post('retry', run);
    await expect.poll(() => get('run', run), POLL).toMatchObject({ status: 'compensated' });
  });

  it('pages through the runs of a workflow, cancels one and retries it when it is parked', async () => {
    const { system, get, post } = await inspected({ actions: true, state: true });
    const loans = await workflow.start(system, { workflows: [Loan], storage: 'memory' });
    await Promise.all(Array.from({ length: 60 }, (_, index) => loans.run(Loan, true, { id: `loan-${100 + index}` })));
    await loans.begin(Loan, false, { id: 'loan-9' });
    const service = { kind: 'workflow', name: 'workflows' };
    const run = { ...service, id: 'loan-9' };
    const steps = [
      { name: 'reserve', status: 'completed', failures: 0 },
      { name: 'wait for approval', status: 'waiting' },
    ];
    const values = [
      { label: 'input', value: false },
      { label: 'result of reserve', value: 'reserved' },
    ];
    await expect.poll(() => get('run', run), POLL).toMatchObject({ status: 'waiting', steps, values });
    const first = await get('runs', { ...service, search: 'loan-1' });
    expect(first).toMatchObject({ rows: { length: 50 }, next: 'loan-149' });
    expect(await get('runs', { ...service, search: 'loan-1', after: first.next })).toMatchObject({
      rows: { length: 10 },
      next: null,
    });

    await expect(post('retry', run)).rejects.toThrow(/^409/);
    breakOutside();
    await post('cancel', run);
    await expect
      .poll(() => get('runs', { ...service, status: 'parked' }), POLL)
      .toMatchObject({ rows: [{ id: 'loan-9' }] });
    outside.isBroken = false;
    await post('retry', run);
    await expect.poll(() => get('run', run), POLL).toMatchObject({ status: 'cancelled' });
  });

  it('pauses a queue, and lists, cancels and purges its messages and schedules', async () => {
    const { system, get, post } = await inspected({ actions: true, state: true, redact: () => 'hidden' });
    const queues = await queue.start(system, { queues: [Mails], storage: 'memory' });
    const service = { name: 'queues', type: 'Mails' };
    const ids: string[] = [];
    for (const priority of [2, 1, 3]) ids.push(`${(await queues.enqueue(Mails, 'private', { priority })).id}`);
    await queues.schedule(Mails, 'leap day', { cron: '0 0 29 2 *', payload: 'private' });
    await post('pause', service);
    await post('cancel-message', { ...service, id: `${ids[2]}` });
    await expect(post('discard', { ...service, id: `${ids[1]}` })).rejects.toThrow('404');
    expect(await get('queue', service)).toMatchObject({ isPaused: true, counts: { ready: 2 } });
    expect(await get('messages', service)).toMatchObject([
      { id: ids[1], values: [{ value: 'hidden' }] },
      { id: ids[0] },
    ]);
    expect(await get('schedules', service)).toMatchObject([{ id: 'leap day', overlap: 'skip' }]);
    await post('unschedule', { ...service, id: 'leap day' });
    await expect(post('purge', service)).rejects.toThrow('400');
    await post('purge', { ...service, status: 'waiting' });
    await post('resume', service);
    expect([await get('queue', service), await get('schedules', service)]).toMatchObject([
      { isPaused: false, counts: { ready: 0 } },
      [],
    ]);
  });

  it('lists the actor, the group and the queue with exactly the searched name first', async () => {
    const { system, get } = await inspected({}, { nodes: 1, drainTimeout: 0 });
    await system.spawn(Box, 0, { name: 'mail', node: 'n1' });
    (await system.spawn(Box, 0, { name: 'mail-out', node: 'main', restart: 'permanent' })).tell.fail('once');
    const firstActor = async (search: string) => (await get('actors', { search, sort: 'restarts' })).rows[0].name;
    await vi.waitFor(async () => expect(await firstActor('mai')).toBe('mail-out'), 30_000);
    expect(await firstActor('Mail ')).toBe('mail');
    for (const name of ['all-logs', 'logs'])
      await raft.start(system, { machine: RaftStore, name, nodes: { a: 'main' }, storage: 'memory' });
    expect((await get('groups', { search: 'logs' })).groups).toMatchObject([{ name: 'logs' }, { name: 'all-logs' }]);
    const queues = await queue.start(system, { queues: [BulkMails, Mails], storage: 'memory' });
    for (const each of [BulkMails, Mails]) await queues.enqueue(each, '');
    expect(await get('queues', { name: 'queues', search: 'mails' })).toMatchObject([{ name: 'Mails' }, {}]);
  });

  it('lists the dead letters of a queue, and requeues one', async () => {
    const { system, get, post } = await inspected({ actions: true });
    const queues = await queue.start(system, { queues: [Mails], storage: 'memory' });
    breakOutside();
    queues.consume(Mails, useOutside);
    await queues.enqueue(Mails, 'private');
    const service = { name: 'queues', type: 'Mails' };
    await expect.poll(() => get('queues', service), POLL).toMatchObject([{ name: 'Mails', dead: 1 }]);
    const [{ id, error, values }] = (await get('failed-messages', service)).rows;
    expect([error, values]).toEqual(['The outside is broken.', [{ label: 'payload' }]]);
    outside.isBroken = false;
    await post('requeue', { ...service, id });
    await expect.poll(() => get('queues', service), POLL).toMatchObject([{ dead: 0, completed: 1 }]);
  });
});
