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
  private readonly env: NodeJS.ProcessEnv;
  private isReceiverDown = false;
  private inFlight: Promise<unknown> = Promise.resolve();

  constructor(connectionString: string) {
    super();
    this.env = { ...process.env, DATABASE_URL: connectionString, HOST: '127.0.0.1', PORT: '0' };
    onTestFailed(() => console.log([...this.failures, ...this.logs].join('\n')));
  }

  /** Resolves with a function that stops the process. */
  async start(ROLE: 'web' | 'worker') {
    const child = spawn(process.execPath, ['main.ts', '--serve'], {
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
      const request = fetch(
        `${url}/subscriptions/${names[count % names.length]}/events`,
        json('POST', { id, type: 'paid' }),
      );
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

  private async moreAcknowledged(): Promise<void> {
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
