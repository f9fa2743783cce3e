/** Starts a PostgreSQL server on loopback, in a temporary directory. */

import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';

const DEBIAN = '/usr/lib/postgresql';
const folders = [
  ...(existsSync(DEBIAN) ? readdirSync(DEBIAN).map((version) => join(DEBIAN, version, 'bin')) : []),
  ...(process.env['PATH'] ?? '').split(delimiter),
];
const bin = folders.find((folder) => ['initdb', 'postgres'].every((name) => existsSync(join(folder, name))));

export const hasPostgres = bin !== undefined;

export interface Postgres extends AsyncDisposable {
  readonly connectionString: string;
  /** Ends the server without a clean shutdown, as a crash would. */
  kill(): Promise<void>;
  restart(): Promise<void>;
}

export async function startPostgres(): Promise<Postgres> {
  const data = mkdtempSync(join(tmpdir(), 'troupe-postgres-'));
  // PostgreSQL does not run as root.
  const idOf = (flag: string) => Number(execFileSync('id', [flag, 'nobody']));
  const user = process.getuid?.() === 0 ? { uid: idOf('-u'), gid: idOf('-g') } : undefined;
  if (user !== undefined) chownSync(data, user.uid, user.gid);
  const options = { ...user, cwd: data, env: { ...process.env, LC_ALL: 'C' } };
  execFileSync(join(bin ?? '', 'initdb'), ['-D', data, '-U', 'test', '-A', 'trust', '--no-sync'], options);
  const port = await freePort();
  let server: ChildProcess | undefined;
  const restart = (): Promise<void> =>
    new Promise((resolve, reject) => {
      const args = ['-D', data, '-h', '127.0.0.1', '-p', `${port}`, '-k', ''];
      let log = '';
      server = spawn(join(bin ?? '', 'postgres'), args, { ...options, stdio: ['ignore', 'ignore', 'pipe'] });
      server.stderr?.on('data', (chunk) => {
        log = `${log}${chunk}`.slice(-4_000);
        if (log.includes('ready to accept connections')) resolve();
      });
      server.on('exit', () => reject(new Error(`PostgreSQL exited: ${log}`)));
    });
  const kill = async (): Promise<void> => {
    if (server?.kill('SIGQUIT')) await once(server, 'exit');
  };
  await restart();
  return {
    connectionString: `postgres://test@127.0.0.1:${port}/postgres`,
    kill,
    restart,
    async [Symbol.asyncDispose]() {
      await kill();
      rmSync(data, { recursive: true, force: true });
    },
  };
}

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  await once(server.close(), 'close');
  return port;
}
