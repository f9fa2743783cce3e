import { defineActor, move, type Ref, type RefOf } from 'troupe';
import { expect, it } from 'vitest';
import { Agent, Counter, type CounterRef, gossip, news, Sink, type SinkRef } from './fixtures/actors.ts';
import { eventually, first, newCluster, onEachBroker } from './fixtures/systems.ts';

onEachBroker('actors across processes', (servers, broker) => {
  /** Starts processes a and b. `counter` is a's ref to an actor of b. */
  async function pair() {
    const join = newCluster(servers);
    const [a, b] = await Promise.all([join('a'), join('b')]);
    const own = await b.spawn(Counter, undefined, { offer: true, name: 'counter' });
    return { join, a, b, own, counter: await first<CounterRef>(a, Counter) };
  }

  it('delivers tells in order, answers asks, and returns errors', async () => {
    const { a, counter } = await pair();
    const numbers = Array.from({ length: 2_000 }, (_, number) => number);
    for (const number of numbers) counter.tell.note(number);
    expect(await counter.ask.seen()).toEqual(numbers);
    await expect(counter.ask.refuse()).rejects.toMatchObject({ code: 'TROUPE_REFUSED', message: 'not today' });
    expect([`${counter}`, a.cluster.processOf(counter), a.nodes]).toEqual(['b/main/counter', 'b', ['main']]);
    expect(await a.whereis('counter')).toBeUndefined();
  });

  it('keeps the identity of refs that travel through three processes', async () => {
    const { join, a, own, counter } = await pair();
    const c = await join('c');
    const mine = await a.spawn(Counter);
    await c.spawn(Agent, undefined, { offer: true });
    expect(await counter.ask.echo([mine, counter])).toEqual([mine, counter]);
    await (await first<RefOf<typeof Agent>>(a, Agent)).ask.forward(counter);
    await eventually(async () => expect(await own.ask.seen()).toEqual(['forwarded']));
  });

  it('fragments large messages, copies moved buffers, and rejects messages above the limit', async () => {
    const { counter } = await pair();
    const large = Buffer.alloc(5_000_000, 'fragments');
    expect(large.equals((await counter.ask.echo(large)) as Buffer)).toBe(true);
    const { buffer } = new Uint8Array([1, 2, 3]);
    expect(await counter.ask.echo({ moved: move(buffer) })).toEqual({ moved: new Uint8Array([1, 2, 3]).buffer });
    expect(buffer.byteLength).toBe(0);
    await expect(counter.ask.echo({ tooLarge: Buffer.alloc(2 ** 24) })).rejects.toMatchObject({
      code: 'TROUPE_VALUE_REFUSED',
      message: expect.stringContaining('larger than 16777216 bytes'),
    });
    expect(await counter.ask.echo({ tooLarge: false })).toEqual({ tooLarge: false });
  });

  it('streams, and cancels the handler of an ask that times out', async () => {
    const { counter } = await pair();
    let last = 0;
    for await (const number of counter.stream.upTo(200, { credit: 8 })) expect(number).toBe(++last);
    expect(last).toBe(200);
    const cancel = new AbortController();
    const hanging = counter.ask.hang(undefined, { signal: cancel.signal }).catch((error) => error.code);
    await expect(counter.ask.add(1, { timeout: 200 })).rejects.toMatchObject({ code: 'TROUPE_ASK_TIMEOUT' });
    cancel.abort();
    expect(await hanging).toBe('TROUPE_ASK_CANCELLED');
    expect(await counter.ask.seen()).toEqual(['cancelled']);
  });

  it('does not compare the clocks of two processes', async () => {
    const { b, counter } = await pair();
    const { clock } = b.kernel.host;
    const { now } = clock;
    clock.now = () => now() + 3_600_000;
    expect(await counter.ask.add(1)).toBe(1);
  });

  it('notifies monitors when an actor stops, and when its process leaves', async () => {
    const { a, b, counter } = await pair();
    const agent = await a.spawn(Agent);
    await b.spawn(Counter, undefined, { offer: 'other' });
    const other = await first<CounterRef>(a, 'other');
    await agent.ask.monitor(counter);
    counter.tell.quit();
    await eventually(async () => expect(await agent.ask.downs()).toMatchObject([{ kind: 'normal' }]));
    await expect(counter.ask.add(1)).rejects.toMatchObject({ code: 'TROUPE_DEAD_REF' });
    await b[Symbol.asyncDispose]();
    await expect(other.ask.add(1)).rejects.toMatchObject({
      code: 'TROUPE_NODE_DOWN',
      message: expect.stringContaining('b/main is down: its process left the cluster'),
    });
    await agent.ask.monitor(other);
    expect((await agent.ask.downs())[1]).toMatchObject({ kind: 'killed', error: { code: 'TROUPE_NODE_DOWN' } });
  });

  it('reports the sender of an ask, and detects a cycle of asks through two processes', async () => {
    const { a, b, counter } = await pair();
    const here = await a.spawn(Agent);
    await b.spawn(Agent, undefined, { offer: 'there' });
    const there = await first<RefOf<typeof Agent>>(a, 'there');
    expect(await here.ask.relay([counter])).toBe('a/main');
    await expect(here.ask.relay([there, here, counter])).rejects.toMatchObject({ code: 'TROUPE_ASK_CYCLE' });
  });

  it('detects a deadlock between independent asks in two processes', async () => {
    const Waiter = defineActor(import.meta, `WaiterOn${broker}`, {
      init: (gate: number) => ({ gate }),
      on: {
        async call(_state, other: Ref<{ ping(): void }>): Promise<unknown> {
          if (++arrived === 2) both.resolve();
          await both.promise;
          return await other.ask.ping().catch((error) => error.code);
        },
        ping() {},
      },
    });
    let arrived = 0;
    const both = Promise.withResolvers<void>();
    const join = newCluster(servers);
    const [a, b] = await Promise.all([join('a', { definitions: [Waiter] }), join('b', { definitions: [Waiter] })]);
    const here = await a.spawn(Waiter, 0, { name: 'x' });
    await b.spawn(Waiter, 0, { name: 'y', offer: true });
    const there = await first<RefOf<typeof Waiter>>(a, Waiter);
    expect(await Promise.all([here.ask.call(there), there.ask.call(here)])).toContain('TROUPE_ASK_DEADLOCK');
  });

  it('stops a sender when the consumer stalls, and loses nothing', async () => {
    const { a, b } = await pair();
    const own = await b.spawn(Sink, undefined, { offer: true });
    const sink = await first<SinkRef>(a, Sink);
    const stall = new AbortController();
    own.ask.stall(undefined, { signal: stall.signal, timeout: 60_000 }).catch(() => {});
    const padding = new Uint8Array(32 * 1024);
    let sent = 0;
    // A reply on the control lane follows the pause, if the consumer's node has requested it.
    const flood = async (): Promise<void> => {
      for (; sent < 1_000; await a.find('round trip'), await a.find('round trip'))
        for (let count = 0; count < 8; count++, sent++) sink.tell.take({ number: sent + 1, padding });
    };
    await expect(flood()).rejects.toMatchObject({ code: 'TROUPE_MAILBOX_FULL' });
    // The mailbox, the node's overflow allowance of 8 MiB, the credit and the sender's queue.
    expect(sent * padding.length).toBeLessThan(12 * 2 ** 20);
    const room = sink.room();
    stall.abort();
    await room;
    expect(await sink.ask.report()).toEqual({ last: sent, received: sent, gaps: 0, repeats: 0 });
  });

  it('breaks a backpressure deadlock between two processes', async () => {
    const BURST = 400;
    const padding = new Uint8Array(32 * 1024);
    const Flooder = defineActor(import.meta, `FlooderOn${broker}`, {
      init: () => ({ received: 0 }),
      mailbox: { capacity: 2 },
      on: {
        flood(_state, other: Ref<{ take(padding: Uint8Array): void }>) {
          for (let count = 0; count < BURST; count++) other.tell.take(padding);
        },
        take(state, _padding: Uint8Array) {
          if (++state.received === BURST && ++finished === 2) done.resolve();
        },
      },
    });
    let finished = 0;
    const done = Promise.withResolvers<void>();
    const join = newCluster(servers);
    const systems = await Promise.all(['a', 'b'].map((name) => join(name, { definitions: [Flooder] })));
    const own = await Promise.all(systems.map((system, at) => system.spawn(Flooder, undefined, { offer: `${at}` })));
    const others = await Promise.all(systems.map((system, at) => first<RefOf<typeof Flooder>>(system, `${1 - at}`)));
    for (const [at, other] of others.entries()) own[at]?.tell.flood(other);
    await done.promise;
    expect(systems.some((system) => system.counters().get('main')?.blockCyclesBroken)).toBe(true);
  });

  it('keeps watches and routers up to date, and hashes keys alike in every process', async () => {
    const { join, a, b } = await pair();
    const routing = { by: 'consistent-hash', key: (key: string) => key } as const;
    const routers = [a.router(Counter, routing), b.router(Counter, routing)];
    await a.spawn(Counter, undefined, { offer: true, name: 'counter' });
    const c = await join('c');
    await c.spawn(Counter, undefined, { offer: true });
    await Promise.all(routers.map((router) => router.ready(3)));
    const keys = Array.from({ length: 60 }, (_, key) => `key ${key}`);
    await Promise.all(routers.flatMap((router) => keys.map((key) => router.ask.note(key))));
    const seen = await Promise.all((await a.find(Counter)).map((ref) => ref.ask.seen()));
    expect(seen.map((each) => new Set(each).size).reduce((sum, size) => sum + size)).toBe(keys.length);
    let nodes: string[] = [];
    using _watch = a.watch(Counter, (refs) => {
      nodes = refs.map(({ node }) => node);
    });
    await c[Symbol.asyncDispose]();
    await eventually(() => expect(nodes).toEqual(['main', 'b/main']));
  });

  it('publishes listed topics in order to all processes, and other topics only locally', async () => {
    const { a, b, counter } = await pair();
    const received: unknown[] = [];
    b.subscribe(gossip, (number) => received.push(number));
    b.subscribe(news, ({ number }) => received.push(number));
    const echoes: unknown[] = [];
    a.subscribe(news, ({ number }) => echoes.push(number));
    a.publish(gossip, 0);
    for (const number of [1, 2, 3]) a.publish(news, { from: 'a', number });
    await counter.ask.add(0);
    expect([received, echoes]).toEqual([
      [1, 2, 3],
      [1, 2, 3],
    ]);
  });

  it('calls handlers by name between versions, and rejects an unknown handler', async () => {
    const deposit = (state: { balance: number }, amount: number) => (state.balance += amount);
    const withdraw = (state: { balance: number }, amount: number) => (state.balance -= amount);
    const init = () => ({ balance: 0 });
    const Old = defineActor({ url: 'file:///v1/account.ts' }, `AccountOn${broker}`, {
      init,
      on: { withdraw, deposit },
    });
    const New = defineActor({ url: 'file:///v2/account.ts' }, `AccountOn${broker}`, {
      init,
      on: { deposit, close: () => {}, withdraw },
    });
    const join = newCluster(servers);
    const [a, b] = await Promise.all([join('a', { definitions: [New] }), join('b', { definitions: [Old] })]);
    await b.spawn(Old, undefined, { offer: true });
    const account = await first<RefOf<typeof New>>(a, New);
    expect([await account.ask.deposit(10), await account.ask.withdraw(3)]).toEqual([10, 7]);
    expect(() => account.tell.close()).toThrow(expect.objectContaining({ code: 'TROUPE_UNKNOWN_HANDLER' }));
  });

  it('connects worker threads directly, and keeps refs valid when a thread restarts', async () => {
    const join = newCluster(servers);
    const definitions = new URL('./fixtures/actors.ts', import.meta.url);
    // Each relay that fails before the threads have reconnected restarts the agent.
    const options = { nodes: 1, definitions, clock: 'vector', supervision: { intensity: 10_000 } } as const;
    const [a, b] = await Promise.all([join('a', options), join('b', { nodes: 1 })]);
    const own = await b.spawn(Counter, undefined, { offer: 'counter', node: 'n1' });
    const agent = await a.spawn(Agent, undefined, { node: 'n1' });
    const counter = await first<CounterRef>(a, 'counter');
    expect(await agent.ask.find('counter')).toEqual([counter]);
    expect([await agent.ask.relay([counter]), counter.node]).toEqual(['a/n1', 'b/n1']);
    expect(await counter.ask.echo(agent)).toBe(agent);
    const published = new Promise((resolve) => b.subscribe(news, resolve));
    agent.tell.publish({ from: 'a/n1', number: 1 });
    expect(await published).toEqual({ from: 'a/n1', number: 1 });
    await b.addNode('n2');
    await b.spawn(Counter, undefined, { offer: 'added', node: 'n2' });
    expect(await agent.ask.relay([await first<CounterRef>(a, 'added')])).toBe('a/n1');
    await agent.ask.monitor(counter);
    await b.kill('n1');
    await eventually(async () => expect(await agent.ask.downs()).toMatchObject([{ kind: 'killed' }]));
    await eventually(() => own.ask.add(0));
    await eventually(async () => expect(await counter.ask.sender()).toBeUndefined());
    await eventually(async () => expect(await agent.ask.relay([counter])).toBe('a/n1'));
  });
});
