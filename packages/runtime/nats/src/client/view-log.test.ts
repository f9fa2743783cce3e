import { jetstreamManager } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import { connectOptionsOf, subjectsOf, ViewLog } from '@troupe/cluster/internal';
import { createSystem } from 'troupe';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { nats } from '../index.ts';
import { settingsOf } from '../options.ts';
import { hasNatsServer, type NatsBroker, startNats } from '../testing/index.ts';
import { natsBroker } from './nats-broker.ts';

describe.skipIf(!hasNatsServer())('the view log (needs nats-server)', { timeout: 60_000 }, () => {
  let broker: NatsBroker;
  beforeAll(async () => {
    broker = await startNats();
  });
  afterAll(() => broker[Symbol.asyncDispose]());

  async function open(name: string) {
    const connection = await connect({ servers: [...broker.urls] });
    onTestFinished(() => connection.close());
    const options = { servers: broker.urls, name, process: 'a' };
    const start = (process: string) =>
      createSystem({
        logLevel: 'fatal',
        handleSigterm: false,
        cluster: nats({ ...options, process, evictAfter: 1_000 }),
      });
    const settings = settingsOf(options);
    const own = await natsBroker(settings).connect(connectOptionsOf(settings, 'test'));
    onTestFinished(() => own.close());
    return { connection, start, subjects: subjectsOf(name), log: new ViewLog(own, settings, 20_000) };
  }

  it('accepts exactly one of several concurrent appends, including the first', async () => {
    const { log } = await open('races');
    for (let round = 1; round <= 3; round++) {
      const { position } = await log.read();
      const proposals = [1, 2, 3, 4].map((number) => log.append({ position, view: { number, members: [] } }));
      const results = await Promise.all(proposals);
      expect(results).toEqual(Array(4).fill(await log.read()));
      expect(results[0]?.position).toBe(round);
    }
  });

  it('is restored with a higher view number after the server has lost it (cluster-12)', async () => {
    const { connection, start, subjects, log } = await open('lost');
    await using a = await start('a');
    await (await jetstreamManager(connection as never)).streams.delete(subjects.stream);
    await using b = await start('b');
    await vi.waitFor(async () => {
      const { view } = await log.read();
      expect([view.members.length, a.cluster.view, b.cluster.view]).toEqual([2, view, view]);
    }, 30_000);
    expect(a.cluster.view.number).toBeGreaterThan(1);
  });

  it('continues the views of wire version 1, but only after its processes have stopped', async () => {
    const { connection, start, subjects, log } = await open('upgrade');
    const old = { process: 'a', incarnation: '0123456789abcdef', version: '', nodes: ['main'] };
    await log.append({ position: 0, view: { number: 6, members: [] } });
    await connection.request(
      subjects.views,
      JSON.stringify({ wire: 1, cluster: 'upgrade', number: 7, members: [old] }),
    );
    // The old process answers only after the new one has had time to read the view.
    const answer = (): void => connection.publish(subjects.heartbeats, '{"wire":1,"cluster":"upgrade"}');
    connection.subscribe(subjects.heartbeats, { max: 1, callback: () => void setTimeout(answer, 300) });
    await connection.flush();
    await expect(start('b')).rejects.toMatchObject({ code: 'TROUPE_CLUSTER_VERSION', data: { version: 2, other: 1 } });
    expect((await log.read()).view).toEqual({ number: 7, members: [old] });

    await using a = await start('a');
    expect(a.cluster.view).toMatchObject({ number: 8, members: [{ process: 'a' }] });
    const { streams } = await jetstreamManager(connection as never);
    const stored = await streams.getMessage(subjects.stream, { last_by_subj: subjects.views });
    expect(stored?.json()).toMatchObject({ wire: 1, number: 8 });
  });

  it.each([
    ['TROUPE_CLUSTER_VERSION', { wire: 1, cluster: 'TROUPE_CLUSTER_VERSION' }],
    ['TROUPE_CLUSTER_MISMATCH', { wire: 2, cluster: 'another' }],
  ])('makes a new process fail with %s if the running ones are incompatible', async (code, record) => {
    const { connection, start, subjects, log } = await open(code);
    const running = { process: 'b', incarnation: '0123456789abcdef', version: '', nodes: ['main'] };
    await log.append({ position: 0, view: { number: 1, members: [running] } });
    // A member that has not greeted is asked by name. It greets before it answers, so the start cannot miss it.
    connection.subscribe(subjects.name(running.process), {
      callback: (_, request) => {
        connection.publish(subjects.heartbeats, JSON.stringify(record));
        request.respond();
      },
    });
    await connection.flush();
    await expect(start('a')).rejects.toMatchObject({ code });
  });
});
