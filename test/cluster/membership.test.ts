import { type ClusterView, defineActor, type RefOf } from 'troupe';
import { hasNatsServer, startNats, startProxy } from 'troupe/nats/testing';
import { instrument, requestContext, withRequestContext } from 'troupe/telemetry';
import { describe, expect, it } from 'vitest';
import { Agent, Counter, type CounterRef, Sink, type SinkRef } from './fixtures/actors.ts';
import { eventually, first, newCluster, processesOf, sharedBroker } from './fixtures/systems.ts';

const FAST = { evictAfter: 1_000, peerTimeout: 1_000 };

describe.skipIf(!hasNatsServer())('a cluster (needs nats-server)', { timeout: 60_000 }, () => {
  const servers = sharedBroker();

  it('agrees on each view while processes join concurrently and leave', async () => {
    const join = newCluster(servers);
    const names = ['a', 'b.*', 'c >'];
    const systems = await Promise.all(names.map((name) => join(name, {}, { version: 7 })));
    const views = new Map<number, ClusterView[]>();
    for (const { cluster } of systems)
      cluster.watch((view) => views.set(view.number, [...(views.get(view.number) ?? []), view]));
    await eventually(() => expect(systems.map(processesOf)).toEqual([names, names, names]));
    await systems.pop()?.[Symbol.asyncDispose]();
    await eventually(() => expect(systems.map(({ cluster }) => cluster.view.number)).toEqual([4, 4]));
    expect(systems[0]?.cluster.view.members).toMatchObject([{ process: 'a', version: '7', nodes: ['main'] }, {}]);
    for (const same of views.values()) expect(same).toEqual(same.map(() => same[0]));
  });

  it('rejects a duplicate process name, and keeps clusters on one server apart', async () => {
    const [join, joinOther] = [newCluster(servers), newCluster(servers)];
    const a = await join('a');
    await a.spawn(Counter, undefined, { offer: true });
    await expect(join('a')).rejects.toMatchObject({ code: 'TROUPE_CLUSTER_NAME_TAKEN' });
    expect(await (await joinOther('a')).find(Counter)).toEqual([]);
    expect(a.cluster.view.number).toBe(1);
  });

  it('evicts a process that is cut off, and takes it back with its refs', async () => {
    await using proxy = await startProxy(servers[0] as string);
    const join = newCluster(servers, FAST);
    const [a, b] = await Promise.all([join('a'), join('b', {}, { servers: proxy.url })]);
    await b.spawn(Counter, undefined, { offer: true });
    const counter = await first<CounterRef>(a, Counter);
    const router = a.router(Counter, 'random');
    await eventually(() => expect([processesOf(a), processesOf(b)].flat()).toEqual(['a', 'b', 'a', 'b']));
    proxy.cut();
    await expect(counter.ask.add(1)).rejects.toMatchObject({ code: 'TROUPE_NODE_DOWN' });
    await eventually(() => expect([processesOf(a), router.routees]).toEqual([['a'], []]));
    expect(processesOf(b)).toEqual(['a', 'b']);
    proxy.heal();
    await eventually(() => expect([processesOf(a), router.routees]).toEqual([['a', 'b'], [counter]]));
    // The ask that failed is not delivered in the new session.
    expect(await eventually(() => counter.ask.add(0))).toBe(0);
    await b[Symbol.asyncDispose]();
  });

  it('replaces an unreachable process that has the same name, and stops it when it returns (cluster-4)', async () => {
    await using proxy = await startProxy(servers[0] as string);
    const join = newCluster(servers, { peerTimeout: 600_000, evictAfter: 5_000 });
    const [a, old] = await Promise.all([join('a'), join('b', {}, { servers: proxy.url })]);
    await old.spawn(Counter, undefined, { offer: true });
    const stale = await first<CounterRef>(a, Counter);
    proxy.cut();
    await (await join('b')).spawn(Counter, undefined, { offer: true });
    await expect(stale.ask.add(1)).rejects.toMatchObject({ code: 'TROUPE_NODE_DOWN', data: { isGone: true } });
    expect(await (await first<CounterRef>(a, Counter)).ask.add(1)).toBe(1);
    proxy.heal();
    expect(await old.whenEnded).toMatchObject({ kind: 'error', error: { code: 'TROUPE_CLUSTER_NAME_TAKEN' } });
    await old[Symbol.asyncDispose]();
    await eventually(async () => expect(await (await first<CounterRef>(a, Counter)).ask.add(0)).toBe(1));
  });

  it('loses no message and evicts no process when the broker is down for longer than evictAfter (cluster-3)', async () => {
    await using broker = await startNats();
    const join = newCluster(broker.urls, { evictAfter: 2_000, peerTimeout: 60_000 });
    await using a = await join('a');
    await using b = await join('b');
    await b.spawn(Sink, undefined, { offer: true });
    const sink = await first<SinkRef>(a, Sink);
    let number = 0;
    const sending = setInterval(() => sink.tell.take({ number: ++number }), 5);
    broker.servers[0]?.pause();
    await new Promise((resolve) => setTimeout(resolve, 2_500));
    await broker.servers[0]?.restart();
    await sink.ask.report();
    clearInterval(sending);
    expect(await sink.ask.report()).toEqual({ last: number, received: number, gaps: 0, repeats: 0 });
    await using c = await join('c');
    expect([c.cluster.view.number, processesOf(c)]).toEqual([3, ['a', 'b', 'c']]);
  });

  it('runs actors without JetStream, and with a small max_payload', async () => {
    await using broker = await startNats({ jetStream: false, config: 'max_payload: 1024' });
    const join = newCluster(broker.urls);
    await using a = await join('a');
    await using b = await join('b');
    await b.spawn(Counter, undefined, { offer: true });
    const text = 'x'.repeat(100_000);
    expect(await (await first<CounterRef>(a, Counter)).ask.echo(text)).toBe(text);
    expect(a.cluster.view).toEqual({ number: 0, members: [] });
    expect(a.logs).toContainEqual(expect.stringContaining('JetStream is unavailable'));
  });

  it('keeps unlisted actors, links and stops within a process', async () => {
    const join = newCluster(servers);
    const [a, b] = await Promise.all([join('a', { definitions: [Counter] }), join('b')]);
    const unlisted = await a.spawn(Agent, undefined, { offer: 'private' });
    await b.spawn(Counter, undefined, { offer: true });
    const watcher = await b.spawn(Agent, undefined, { offer: 'watcher' });
    const counter = await first<CounterRef>(a, Counter);
    const forbidden = { code: 'TROUPE_CLUSTER_FORBIDDEN' };
    expect(await b.find('private')).toEqual([]);
    await expect(counter.ask.echo(unlisted)).rejects.toThrow('Add Agent to the definitions option');
    await expect(a.stop(counter)).rejects.toMatchObject(forbidden);
    expect(await unlisted.ask.link(counter)).toMatchObject(forbidden);
    unlisted.tell.introduce(await first<RefOf<typeof Agent>>(a, 'watcher'));
    await eventually(async () => expect(await watcher.ask.downs()).toMatchObject([{ error: forbidden }]));
    const router = b.router('private', 'random');
    await a.cluster.allow(Agent);
    await router.ready();
  });

  it('carries the request context to another process', async () => {
    const Reader = defineActor(import.meta, 'Reader', { init: () => ({}), on: { read: () => requestContext() } });
    const join = newCluster(servers);
    const [a, b] = await Promise.all([join('a'), join('b', { definitions: [Reader] })]);
    await Promise.all([instrument(a), instrument(b), b.spawn(Reader, undefined, { offer: 'reader' })]);
    const reader = await first<RefOf<typeof Reader>>(a, 'reader');
    expect(await withRequestContext({ user: 'ann' }, () => reader.ask.read())).toEqual({ user: 'ann' });
  });
});
