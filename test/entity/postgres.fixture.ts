/** Starts a PostgreSQL server on loopback, in a temporary directory. */

import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { freePorts } from '@troupe/nats/testing';

const DEBIAN = '/usr/lib/postgresql';
const folders = [
  ...(existsSync(DEBIAN) ? readdirSync(DEBIAN).map((version) => join(DEBIAN, version, 'bin')) : []),
  ...(process.env['PATH'] ?? '').split(delimiter),
];
const bin = folders.find((folder) => ['initdb', 'postgres'].every((name) => existsSync(join(folder, name))));

const pgBouncer = [...folders, '/usr/sbin'].map((folder) => join(folder, 'pgbouncer')).find((path) => existsSync(path));

export const hasPostgres = bin !== undefined;
export const hasPgBouncer = hasPostgres && pgBouncer !== undefined;

export interface Postgres extends AsyncDisposable {
  readonly connectionString: string;
  /** Ends the server without a clean shutdown, as a crash would. */
  kill(): Promise<void>;
  /** Shuts the server down cleanly, which keeps its unlogged tables. */
  stop(): Promise<void>;
  /** @param settings Such as `fsync=off`. */
  restart(...settings: string[]): Promise<void>;
}

/** PostgreSQL and PgBouncer do not run as root. */
function temporaryHome() {
  const data = mkdtempSync(join(tmpdir(), 'troupe-postgres-'));
  const idOf = (flag: string) => Number(execFileSync('id', [flag, 'nobody']));
  const user = process.getuid?.() === 0 ? { uid: idOf('-u'), gid: idOf('-g') } : undefined;
  if (user !== undefined) chownSync(data, user.uid, user.gid);
  return { ...user, cwd: data, env: { ...process.env, LC_ALL: 'C' } };
}

/** Starts PgBouncer in a pool mode, with its other settings at their defaults. */
export async function startPgBouncer(
  postgres: Postgres,
  mode: 'transaction' | 'session' = 'transaction',
): Promise<Pick<Postgres, 'connectionString'> & AsyncDisposable> {
  const options = temporaryHome();
  const [port] = await freePorts(1);
  const settings = [
    '[databases]',
    `postgres = host=127.0.0.1 port=${new URL(postgres.connectionString).port} user=test`,
    '[pgbouncer]',
    'listen_addr = 127.0.0.1',
    `listen_port = ${port}`,
    'unix_socket_dir =',
    'auth_type = any',
    `pool_mode = ${mode}`,
  ];
  writeFileSync(join(options.cwd, 'pgbouncer.ini'), `${settings.join('\n')}\n`);
  const server = spawn(pgBouncer ?? '', ['pgbouncer.ini'], { ...options, stdio: ['ignore', 'ignore', 'pipe'] });
  await logged(server, 'process up');
  return {
    connectionString: `postgres://test@127.0.0.1:${port}/postgres`,
    async [Symbol.asyncDispose]() {
      if (server.kill('SIGKILL')) await once(server, 'exit');
      rmSync(options.cwd, { recursive: true, force: true });
    },
  };
}

function logged(server: ChildProcess, text: string): Promise<void> {
  return new Promise((resolve, reject) => {
    let log = '';
    server.stderr?.on('data', (chunk) => {
      log = `${log}${chunk}`.slice(-4_000);
      if (log.includes(text)) resolve();
    });
    server.on('exit', () => reject(new Error(`${server.spawnfile} exited: ${log}`)));
  });
}

export async function startPostgres(): Promise<Postgres> {
  const options = temporaryHome();
  const data = options.cwd;
  execFileSync(join(bin ?? '', 'initdb'), ['-D', data, '-U', 'test', '-A', 'trust', '--no-sync'], options);
  const [port] = await freePorts(1);
  let server: ChildProcess | undefined;
  const restart = (...settings: string[]): Promise<void> => {
    const args = ['-D', data, '-h', '127.0.0.1', '-p', `${port}`, '-k', '', ...settings.map((each) => `--${each}`)];
    server = spawn(join(bin ?? '', 'postgres'), args, { ...options, stdio: ['ignore', 'ignore', 'pipe'] });
    return logged(server, 'ready to accept connections');
  };
  const end = async (signal: NodeJS.Signals): Promise<void> => {
    if (server?.kill(signal)) await once(server, 'exit');
  };
  const kill = (): Promise<void> => end('SIGQUIT');
  await restart();
  return {
    connectionString: `postgres://test@127.0.0.1:${port}/postgres`,
    kill,
    stop: () => end('SIGINT'),
    restart,
    async [Symbol.asyncDispose]() {
      await kill();
      rmSync(data, { recursive: true, force: true });
    },
  };
}
