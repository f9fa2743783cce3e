/** A process recovers by itself when its NATS server, its credentials or its clock change. */
import { readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { nkeys } from '@nats-io/transport-node';
import { loggerOf } from '@troupe/actors';
import { testDirectory } from '@troupe/test/directories';
import { createSystem, defineActor, type System } from 'troupe';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { type NatsOptions, nats } from '../index.ts';
import { freePorts } from '../testing/free-ports.ts';
import { hasNatsServer, type NatsBroker, startNats } from '../testing/index.ts';

const Scale = defineActor(import.meta, 'Scale', {
  init: () => ({}),
  on: { weigh: (_state, text: string) => text.length },
});

const POLLING = { timeout: 60_000 };

/** Starts a server with a configuration that a test can replace. */
async function configurable(config: string) {
  const directory = testDirectory();
  const [file, pidFile] = [join(directory, 'part.conf'), join(directory, 'pid')];
  writeFileSync(file, config);
  // The server resolves the path from the temporary folder of its own configuration.
  const include = `include ${JSON.stringify(relative(join(tmpdir(), 'server'), file))}`;
  const broker = await startNats({ config: `pid_file: ${JSON.stringify(pidFile)}\n${include}` });
  async function change(to: string, how: 'restart' | 'reload'): Promise<void> {
    writeFileSync(file, to);
    if (how === 'restart') await broker.servers[0]?.restart();
    else process.kill(Number(readFileSync(pidFile, 'utf8')), 'SIGHUP');
  }
  return { ...broker, change };
}

async function start({ urls }: NatsBroker, options: Partial<NatsOptions> = {}) {
  const log: unknown[] = [];
  const system = await createSystem({
    logger: loggerOf(() => (_fields, text) => void log.push(text)),
    handleSigterm: false,
    definitions: [Scale],
    cluster: nats({ servers: urls, name: 'shop', process: 'a', ...options }),
  });
  const reconnects = (count: number): Promise<void> =>
    expect
      .poll(() => log.filter((text) => text === 'reconnected to NATS').length, POLLING)
      .toBeGreaterThanOrEqual(count);
  return { system, log, reconnects, [Symbol.asyncDispose]: () => system[Symbol.asyncDispose]() };
}

/** Returns a function that asks an actor of `to` from `from`, and resolves with the reply or the error's code. */
async function scaleBetween(from: System, to: System): Promise<(text: string) => Promise<unknown>> {
  await to.spawn(Scale, undefined, { offer: true });
  await expect.poll(() => from.find(Scale), POLLING).toHaveLength(1);
  const [scale] = await from.find(Scale);
  return async (text) => await scale?.ask.weigh(text, { timeout: 2_000 }).catch(({ code }) => code);
}

describe.skipIf(!hasNatsServer() || process.platform === 'win32')(
  'a process (needs nats-server)',
  { timeout: 180_000 },
  () => {
    it.each([
      ['subscribe', 'restart'],
      ['subscribe', 'reload'],
      ['publish', 'reload'],
    ] as const)('is degraded while it may not %s, and recovers after a %s', async (operation, how) => {
      const allowing = (subject: string): string =>
        `authorization { users: [{ user: shop, password: secret, permissions: { ${operation}: ["${subject}", "$JS.>"] } }] }`;
      await using broker = await configurable(allowing('troupe.shop.>'));
      await using a = await start(broker, { user: 'shop', pass: 'secret' });
      await using b = await start(broker, { user: 'shop', pass: 'secret', process: 'b' });
      const weigh = await scaleBetween(a.system, b.system);
      const connection = async () => (await a.system.health()).parts.find(({ name }) => name === 'connection');

      await broker.change(allowing('troupe.shop.*'), how);
      await expect
        .poll(connection, POLLING)
        .toMatchObject({ state: 'degraded', reason: expect.stringContaining('troupe.shop.') });
      await expect.poll(() => a.log, POLLING).toContain('a node of another process is down');
      expect(await connection()).toMatchObject({ state: 'degraded' });

      await broker.change(allowing('troupe.shop.>'), how);
      await expect.poll(() => weigh('four'), POLLING).toBe(4);
      await expect.poll(async () => (await a.system.health()).isHealthy, POLLING).toBe(true);
    });

    it('reconnects with the last valid credentials while their file is incomplete, and then reads the new ones', async () => {
      const credsFile = join(testDirectory(), 'shop.creds');
      const block = (name: string, text: unknown): string =>
        `-----BEGIN ${name}-----\n${text}\n------END ${name}------\n`;
      const newUser = () => {
        const pair = nkeys.createUser();
        return {
          creds: block('NATS USER JWT', 'e30.e30.e30') + block('USER NKEY SEED', Buffer.from(pair.getSeed())),
          config: `authorization { users: [{ nkey: ${pair.getPublicKey()} }] }`,
        };
      };
      const [first, second] = [newUser(), newUser()];
      writeFileSync(credsFile, first.creds);
      await using broker = await configurable(first.config);
      await using a = await start(broker, { credsFile });

      writeFileSync(credsFile, second.creds.slice(0, -60));
      await broker.change(first.config, 'restart');
      await a.reconnects(1);

      await broker.change(second.config, 'restart');
      await expect.poll(() => a.log, POLLING).toContain('NATS reported an error');
      expect(await a.system.health()).toMatchObject({ isReady: false });
      writeFileSync(credsFile, second.creds);
      await a.reconnects(2);
    });

    it('reconnects after the wall clock was set back', async () => {
      await using broker = await startNats();
      await using a = await start(broker);
      await broker.servers[0]?.restart();
      await a.reconnects(1);
      const { now } = Date;
      const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() - 3_600_000);
      onTestFinished(() => clock.mockRestore());
      await broker.servers[0]?.restart();
      await a.reconnects(2);
    });

    it('splits its messages to fit a lowered max_payload', async () => {
      await using broker = await configurable('max_payload: 1MB');
      await using a = await start(broker);
      await using b = await start(broker, { process: 'b' });
      const weigh = await scaleBetween(a.system, b.system);
      await broker.change('max_payload: 16KB', 'restart');
      await Promise.all([a.reconnects(1), b.reconnects(1)]);
      await expect.poll(() => weigh('x'.repeat(100_000)), POLLING).toBe(100_000);
    });

    it('joins the view through a leaf node whose hub is a single server', async () => {
      const address = `127.0.0.1:${await freePorts(1)}`;
      await using _hub = await startNats({
        jetStream: false,
        config: `jetstream { store_dir: ${JSON.stringify(testDirectory())}, domain: hub }\nleafnodes { listen: "${address}" }`,
      });
      await using leaf = await startNats({
        jetStream: false,
        config: `leafnodes { remotes: [{ url: "nats://${address}" }] }`,
      });
      await using a = await start(leaf, { jetStreamDomain: 'hub' });
      await expect.poll(() => a.system.cluster.view.members, POLLING).toHaveLength(1);
    });
  },
);
