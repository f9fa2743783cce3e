/** Runs the service as two web replicas, a worker and a script, with nothing but PostgreSQL. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { hasPostgres, startPostgres } from '@troupe/test/postgres';
import pg from 'pg';
import { describe, expect, it, onTestFailed, vi } from 'vitest';
import { json, Receiver, SECRET } from './customer.ts';

const eventually = (check: () => unknown) => vi.waitFor(check, { timeout: 120_000, interval: 50 });

class Deployment extends AsyncDisposableStack {
  readonly receiver = new Receiver();
  readonly acknowledged: string[] = [];
  readonly failures: string[] = [];
  /** The replicas that the load balancer uses. */
  readonly urls = new Set<string>();
  readonly logs: string[] = [];
  /** The requests of the load. Pings go only to replicas of the second version. */
  routes: readonly ('events' | 'pings' | 'deliveries')[] = ['events'];
  /** The key of every request that a step has sent. */
  readonly pings: string[] = [];
  private readonly newUrls = new Set<string>();
  private readonly env: NodeJS.ProcessEnv;
  private isReceiverDown = false;
  inFlight: Promise<unknown> = Promise.resolve();

  constructor(connectionString: string, env: NodeJS.ProcessEnv = {}) {
    super();
    this.env = { ...process.env, ...env, DATABASE_URL: connectionString, HOST: '127.0.0.1', PORT: '0' };
    onTestFailed(() => console.log([...this.failures, ...this.logs].join('\n')));
  }

  /** Resolves with a function that stops the process. */
  async start(ROLE: 'web' | 'worker', version: 1 | 2 = 1) {
    const child = spawn(process.execPath, [`start-v${version}.ts`], {
      cwd: import.meta.dirname,
      env: { ...this.env, ROLE },
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const exited = once(child, 'exit');
    this.defer(async () => void (child.kill('SIGKILL') && (await exited)));
    const url = await new Promise<string>((resolve, reject) => {
      createInterface(child.stdout).on('line', (line) =>
        line.startsWith('{') ? this.logs.push(`${ROLE}: ${line}`) : resolve(line.replace('listening on ', '')),
      );
      void exited.then(() => reject(new Error(`The ${ROLE} process exited while it started.`)));
    });
    if (ROLE === 'web') this.urls.add(url);
    if (version === 2) this.newUrls.add(url);
    return async (signal: 'SIGTERM' | 'SIGKILL'): Promise<void> => {
      if (this.urls.delete(url) && signal === 'SIGTERM') await this.inFlight;
      child.kill(signal);
      expect(await exited).toEqual(signal === 'SIGTERM' ? [0, null] : [null, signal]);
    };
  }

  async runScript(): Promise<unknown> {
    const { stdout } = await promisify(execFile)(process.execPath, ['stats.ts'], {
      cwd: import.meta.dirname,
      env: this.env,
    });
    return JSON.parse(stdout);
  }

  /** Subscribes a few customers, and then publishes events through every replica until the deployment is disposed. */
  async startLoad(): Promise<void> {
    const server = createServer(async (incoming, outgoing) => {
      if (this.isReceiverDown) return void outgoing.writeHead(503).end();
      const init = {
        method: incoming.method,
        headers: incoming.headers,
        body: (await text(incoming).catch(() => '')) || null,
      };
      const key = String(incoming.headers['idempotency-key']);
      // Steps are always in flight when their shards move.
      if (key.startsWith('workflow:Ping') && this.pings.push(key)) await sleep(600);
      const response = await this.receiver.answer(new Request('http://127.0.0.1', init as RequestInit));
      outgoing.writeHead(response.status).end(await response.text());
    });
    await once(this.use(server).listen(0, '127.0.0.1'), 'listening');
    const target = { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, secret: SECRET };
    const names = ['a', 'b', 'c', 'd', 'e'];
    for (const name of names)
      await eventually(async () =>
        expect((await fetch(`${[...this.urls][0]}/subscriptions/${name}`, json('PUT', target))).status).toBe(200),
      );
    let count = 0;
    const publish = async (url: string): Promise<void> => {
      const id = `event-${++count}`;
      const event = { id, type: 'paid' };
      const wanted = this.routes[Math.floor(count / 2) % this.routes.length];
      const route = wanted === 'pings' && !this.newUrls.has(url) ? 'events' : wanted;
      const request =
        route === 'deliveries'
          ? fetch(`${url}/deliveries`, json('POST', { ...target, event }))
          : fetch(`${url}/subscriptions/${names[count % names.length]}/${route}`, json('POST', event));
      const outcome = await request
        .then(async (response) => `${response.status}${await response.text()}`)
        .catch(String);
      if (outcome === '202') this.acknowledged.push(id);
      else this.failures.push(`${id}: ${outcome}`);
    };
    const publishing = (async () => {
      while (!this.disposed) await (this.inFlight = Promise.all([sleep(100), ...[...this.urls].map(publish)]));
    })();
    this.defer(() => publishing);
  }

  /** Causes a fault while acknowledged events are waiting for delivery. */
  async withBacklog(fault: () => Promise<unknown>): Promise<void> {
    this.isReceiverDown = true;
    await this.moreAcknowledged();
    await fault();
    this.isReceiverDown = false;
  }

  async moreAcknowledged(): Promise<void> {
    const before = this.acknowledged.length;
    await eventually(() => expect(this.acknowledged.length).toBeGreaterThan(before + 10));
  }

  /** Waits until further events are acknowledged, and every acknowledged event has been handled. */
  async expectNoLoss(): Promise<void> {
    await this.moreAcknowledged();
    const due = new Set(this.acknowledged);
    await eventually(() => expect([...due.difference(new Set(this.receiver.handled))]).toEqual([]));
  }
}

describe.skipIf(!hasPostgres)(
  'the webhook service in several processes (needs PostgreSQL)',
  { timeout: 600_000 },
  () => {
    it('fails no request, and moves no shard for a replica or a script', async () => {
      await using database = await startPostgres();
      await using deployment = new Deployment(database.connectionString);
      await deployment.start('worker');
      const pool = deployment.adopt(new pg.Pool({ connectionString: database.connectionString }), (open) => open.end());
      pool.on('error', () => {});
      const epochs = async () => (await pool.query('SELECT epoch FROM troupe_durable_shards ORDER BY shard')).rows;
      const before = await epochs();
      await Promise.all([deployment.start('web'), deployment.start('web')]);
      await deployment.startLoad();
      expect(await deployment.runScript()).toMatchObject({ depth: expect.any(Number) });
      await deployment.expectNoLoss();
      expect([deployment.failures, await epochs()]).toEqual([[], before]);
    });

    it('fails no request and repeats no step in a second version, and with two, five and no workers', {
      tags: 'full',
    }, async () => {
      await using database = await startPostgres();
      await using deployment = new Deployment(database.connectionString, { THREADS: '1' });
      const startAll = (count: number, role: 'web' | 'worker', version: 1 | 2) =>
        Promise.all(Array.from({ length: count }, () => deployment.start(role, version)));
      const [oldWorkers, oldWebs] = await Promise.all([startAll(2, 'worker', 1), startAll(2, 'web', 1)]);
      const all = ['events', 'pings', 'deliveries'] as const;
      deployment.routes = all;
      await deployment.startLoad();

      const workers = [];
      for (const [index, stopWorker] of oldWorkers.entries()) {
        workers.push(await deployment.start('worker', 2));
        await deployment.start('web', 2);
        await deployment.moreAcknowledged();
        await Promise.all([stopWorker('SIGTERM'), oldWebs[index]?.('SIGTERM')]);
      }
      workers.push(...(await startAll(3, 'worker', 2)));
      await deployment.expectNoLoss();

      deployment.routes = ['deliveries'];
      await deployment.inFlight;
      await Promise.all(workers.map((stop) => stop('SIGTERM')));
      await deployment.moreAcknowledged();
      await startAll(2, 'worker', 2);
      deployment.routes = all;
      await deployment.expectNoLoss();

      const { failures, pings, receiver } = deployment;
      const repeated = [pings, receiver.handled].map((keys) => keys.length - new Set(keys).size);
      expect([failures, repeated]).toEqual([[], [0, 0]]);
      expect(pings.length).toBeGreaterThan(10);
    });

    it('loses no acknowledged event in a rolling deployment, a SIGKILL and a crash of the database', {
      tags: 'full',
    }, async () => {
      await using database = await startPostgres();
      await using deployment = new Deployment(database.connectionString);
      const [stopWorker, stopWeb, stopOtherWeb] = await Promise.all([
        deployment.start('worker'),
        deployment.start('web'),
        deployment.start('web'),
      ]);
      await deployment.startLoad();

      const [stopNewWorker] = await Promise.all([deployment.start('worker'), deployment.start('web')]);
      await deployment.withBacklog(() => Promise.all([stopWorker('SIGTERM'), stopWeb('SIGTERM')]));
      await deployment.expectNoLoss();

      await deployment.withBacklog(() => Promise.all([stopNewWorker('SIGKILL'), stopOtherWeb('SIGKILL')]));
      await deployment.start('worker');
      await deployment.expectNoLoss();

      await deployment.withBacklog(() => database.kill());
      await database.restart();
      await deployment.expectNoLoss();
    });
  },
);
