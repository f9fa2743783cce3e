/** What an application or an administrator does to a lock server with that server's own client. */

import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { promisify } from 'node:util';
import { Etcd3 } from 'etcd3';
import { Cluster, Redis } from 'ioredis';
import { onTestFinished } from 'vitest';
import { until } from '../until.ts';
import type { ServerKind } from './servers.fixture.ts';

const zookeeper = createRequire(import.meta.url)('node-zookeeper-client');

function redisAt(address: string): Redis {
  const redis = new Redis(address, { maxRetriesPerRequest: null }).on('error', () => {});
  onTestFinished(() => redis.disconnect());
  return redis;
}

function etcdAt(addresses: readonly string[], auth?: { username: string; password: string }): Etcd3 {
  const etcd = new Etcd3({ hosts: [...addresses], ...(auth && { auth }) });
  onTestFinished(() => etcd.close());
  return etcd;
}

function zooKeeperAt(addresses: readonly string[]) {
  const client = zookeeper.createClient(addresses.join(), { spinDelay: 100 });
  const connected = once(client, 'connected');
  client.connect();
  onTestFinished(() => client.close());
  const call = (method: string, ...args: unknown[]): Promise<unknown> =>
    connected.then(() => promisify(client[method]).call(client, ...args));
  return { client, call };
}

/** Opens a client that closes when the test ends. */
export function existingClient(
  kind: ServerKind,
  addresses: readonly string[],
): { client: object; isOpen(): Promise<boolean> } {
  if (kind === 'zookeeper') {
    const { client, call } = zooKeeperAt(addresses);
    return { client, isOpen: () => call('exists', '/').then(Boolean) };
  }
  if (kind === 'etcd') {
    const client = etcdAt(addresses);
    return { client, isOpen: async () => !(await client.get('absent').exists()) };
  }
  const clients = kind === 'redis' ? addresses.map(redisAt) : [new Cluster([...addresses])];
  onTestFinished(() => clients[0]?.disconnect());
  return { client: clients, isOpen: async () => (await clients[0]?.ping()) === 'PONG' };
}

/** The user `app`, who may use only the keys under `prefix`. */
export interface Account {
  readonly prefix: string;
  clientOptions(password: string): Record<string, unknown>;
  /** Replaces the password, and ends the user's logins. */
  setPassword(password: string): Promise<unknown>;
  /** Adds another user. */
  addColleague(): Promise<unknown>;
}

/** Turns access control on, and creates the account with a password. */
export async function createAccount(kind: ServerKind, addresses: readonly string[], first: string): Promise<Account> {
  if (kind === 'etcd') return await etcdAccount(addresses, first);
  const account = kind === 'zookeeper' ? await zooKeeperAccount(addresses) : redisAccount(kind, addresses);
  await account.setPassword(first);
  return account;
}

function redisAccount(kind: ServerKind, addresses: readonly string[]): Account {
  const servers = addresses.map(redisAt);
  const onAll = (name: string, ...args: string[]) => Promise.all(servers.map((server) => server.call(name, ...args)));
  const rules = ['reset', 'on', '~app:*', '&app:*', '+@all', '-@dangerous'];
  return {
    prefix: 'app:lock:',
    clientOptions: (password) =>
      kind === 'redis' ? { username: 'app', password } : { redisOptions: { username: 'app', password } },
    async setPassword(password) {
      await onAll('ACL', 'SETUSER', 'app', ...rules, `>${password}`);
      await onAll('CLIENT', 'KILL', 'USER', 'app');
    },
    addColleague: () => onAll('ACL', 'SETUSER', 'colleague', 'on'),
  };
}

async function etcdAccount(addresses: readonly string[], first: string): Promise<Account> {
  const prefix = 'app/lock/';
  const setup = etcdAt(addresses);
  await until(() => setup.getRoles().catch(() => false), 'etcd to start');
  await setup.role('root').create();
  await (await setup.user('root').create('test')).addRole('root');
  await (await setup.role('locks').create()).grant({ permission: 'Readwrite', range: setup.range({ prefix }) });
  await (await setup.user('app').create(first)).addRole('locks');
  await setup.auth.authEnable();
  // Each change makes the administrator's own token stale too.
  const root = (): Etcd3 => etcdAt(addresses, { username: 'root', password: 'test' });
  return {
    prefix,
    clientOptions: (password) => ({ auth: { username: 'app', password } }),
    setPassword: (password) => root().user('app').setPassword(password),
    addColleague: () => root().user('colleague').create('test'),
  };
}

async function zooKeeperAccount(addresses: readonly string[]): Promise<Account> {
  const { ACL, Id, Permission } = zookeeper;
  const { call } = zooKeeperAt(addresses);
  const prefix = '/app/lock';
  const administrator = new ACL(Permission.ADMIN, new Id('world', 'anyone'));
  await call('mkdirp', prefix);
  for (const path of ['/', '/app']) await call('setACL', path, [administrator]);
  return {
    prefix,
    clientOptions: (password) => ({ auth: { username: 'app', password } }),
    setPassword(password) {
      const digest = createHash('sha1').update(`app:${password}`).digest('base64');
      return call('setACL', prefix, [administrator, new ACL(Permission.ALL, new Id('digest', `app:${digest}`))]);
    },
    addColleague: () =>
      call('setACL', '/app', [administrator, new ACL(Permission.READ, new Id('digest', 'colleague:x'))]),
  };
}
