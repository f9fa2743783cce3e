/** Parties on real TLS connections over loopback. Each is a system of its own. */
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { freePorts } from '@troupe/nats/testing';
import { encodeFrames, Kind, rosterId, transportOf } from '@troupe/pbft/internal';
import { encodeFrame, serialize } from '@troupe/pbft/testing';
import { createSystem, type System } from 'troupe';
import * as pbft from 'troupe/pbft';
import { describe, expect, it, onTestFinished } from 'vitest';
import { testDirectory } from '../directories.ts';
import { until } from '../until.ts';
import { get, put, Shared } from './fixtures/parties.ts';

type Party = ReturnType<typeof pbft.generateParty>;
const LONG = { timeout: 60_000 };
const host = '127.0.0.1';

async function newSystem(): Promise<System> {
  const system = await createSystem({ logLevel: 'fatal' });
  onTestFinished(() => system[Symbol.asyncDispose]());
  return system;
}

/** Generates the replicas a to d and a client. `port` is that of a. */
async function consortium() {
  const ports = await freePorts(4);
  const parties = [...'abcd'].map((name, at) => pbft.generateParty({ name, address: `${host}:${ports[at]}` }));
  const [a, b, c, d] = parties as [Party, Party, Party, Party];
  const client = pbft.generateParty({ name: 'web' });
  const roster = pbft.createRoster([client, ...parties].map(({ entry }) => entry));
  const start = async ({ key }: Party, options = {}) =>
    pbft.start(await newSystem(), { machine: Shared, roster, key, storage: 'memory', ...options });
  const attach = async ({ key }: Party, options = {}) =>
    pbft.attach(await newSystem(), { machine: Shared, roster, key, ...options });
  const hello = (name: string, role = 'client'): Buffer =>
    frame(Kind.Hello, JSON.stringify({ version: 1, group: `Shared@${rosterId(roster)}`, name, role }));
  const port = ports[0] as number;
  const dial = ({ key }: Party): Socket => transportOf(key).connect({ host, port }, () => {});
  return { a, b, c, d, client, roster, port, start, attach, hello, dial };
}

const frame = (kind: number, body: string | Uint8Array): Buffer =>
  encodeFrames([{ kind, id: 1, body: Buffer.from(body) }]);

/** Sends bytes, and pings until the replica closes the connection. Returns the replica's answer. */
async function untilClosed(socket: Socket, ...frames: Buffer[]): Promise<string> {
  let answer = '';
  socket.on('data', (bytes) => (answer += bytes)).on('error', () => {});
  socket.write(Buffer.concat(frames));
  using _pings = setInterval(() => socket.write(frame(Kind.Ping, '')), 2_000);
  await new Promise((resolve) => socket.once('close', resolve));
  return answer;
}

describe('parties over TLS', { timeout: 120_000 }, () => {
  it('commit large commands with three replicas, and do not trust a fourth that has another key', async () => {
    const { a, b, c, d, client, start, attach } = await consortium();
    const impostor = pbft.generateParty({ name: 'd', address: d.entry.address as string });
    await start(impostor, { roster: pbft.createRoster([a, b, c, impostor, client].map(({ entry }) => entry)) });
    const [first] = await Promise.all([start(a), start(b), start(c)]);
    const handle = await attach(client);
    await handle.propose(put('key', 'é'.repeat(200_000)), LONG);
    expect(await get(first, 'key')).toHaveLength(200_000);
    await until(async () =>
      `${(await handle.status()).get('d' as never)}`.includes('its key is not the one in the roster'),
    );
    await expect(attach(client, { name: 'other' })).rejects.toMatchObject({
      code: 'TROUPE_PBFT_NOT_RUNNING',
      message: expect.stringContaining('the group or the roster differs'),
    });
  });

  it('send the host name, by which an ingress routes them', async () => {
    const { key } = pbft.generateParty({ name: 'a' });
    await using ingress = createServer().listen(0, 'localhost');
    await once(ingress, 'listening');
    const { port } = ingress.address() as AddressInfo;
    transportOf(key)
      .connect({ host: 'localhost', port }, () => {})
      .on('error', () => {});
    const [socket] = await once(ingress, 'connection');
    const hello = await new Promise<Buffer>((resolve) => socket.once('data', resolve));
    socket.destroy();
    expect(hello.includes('localhost')).toBe(true);
  });

  it('bind each connection to its roster entry', async () => {
    const { a, b, client, roster, port, start, hello, dial } = await consortium();
    await start(a);
    const strangers = [
      dial(b),
      dial(pbft.generateParty({ name: 'c' })),
      connectTls({ host, port, rejectUnauthorized: false }),
    ];
    for (const socket of strangers)
      expect(await untilClosed(socket, hello('c'))).toContain('no entry with this name and key');
    expect(await untilClosed(connect(port, host), hello('c'))).not.toContain('entry');
    const message = { instance: 'x', epoch: 0, timestamp: 0, acknowledged: 0, operation: Uint8Array.of(1) };
    const body = serialize(`Shared@${rosterId(roster)}`, 'c.client', { kind: 'request', mode: 'read', ...message });
    const welcome = `${encodeFrames([{ kind: Kind.Welcome, id: 0, body: Buffer.of() }])}`;
    for (const invalid of [
      frame(Kind.Request, encodeFrame(body, ['tag'])),
      frame(Kind.Message, ''),
      frame(Kind.Report, '{'),
    ])
      expect(await untilClosed(dial(client), hello('web', 'replica'), invalid)).toBe(welcome);
  });

  it('limit the connections of each entry and of strangers', async () => {
    const { a, b, client, port, start, hello, dial } = await consortium();
    await start(a);
    const strangers = Array.from({ length: 140 }, () =>
      connect(port, host)
        .on('error', () => {})
        .resume(),
    );
    await until(() => strangers.filter(({ destroyed }) => destroyed).length >= 12);
    const answers = Array.from({ length: 33 }, () => untilClosed(dial(client), hello('web')));
    expect(await Promise.race(answers)).toContain('web already has 32 connections');
    const other = dial(b);
    void untilClosed(other, hello('b'));
    expect((await once(other, 'data'))[0][4]).toBe(Kind.Welcome);
  });

  it('replace a key by restoring their own backups under a new roster', async () => {
    const { a, b, c, d, start } = await consortium();
    const folder = testDirectory();
    const fileOf = (name: string): string => join(folder, `${name}.backup`);
    const onDisk = (name: string, more: object) => ({ storage: { directory: join(folder, name), ...more } });
    const handles = await Promise.all([start(a, onDisk('old', { create: true })), start(b), start(d)]);
    await handles[0].backup(fileOf('early'), LONG);
    await handles[0].propose(put('key', 'kept'), LONG);
    for (const [at, handle] of handles.entries()) await handle.backup(fileOf('abd'.charAt(at)), LONG);
    for (const handle of handles) await handle.close();

    const renewed = pbft.generateParty({ name: 'd', address: d.entry.address as string });
    const entries = [a, b, c, renewed].map(({ entry }) => entry);
    const roster = await pbft.createRosterFromBackup(entries, fileOf('d'));
    await expect(pbft.createRosterFromBackup(entries, fileOf('absent'))).rejects.toMatchObject({
      code: 'TROUPE_BACKUP_MISSING',
    });
    for (const [options, code] of [
      [{ roster, ...onDisk('old', {}) }, 'TROUPE_PBFT_KEYS_FOREIGN'],
      [{ roster, ...onDisk('new', { restore: fileOf('early') }) }, 'TROUPE_RESTORE_MISMATCH'],
      [{ roster, ...onDisk('new', { create: true }) }, 'TROUPE_RESTORE_MISMATCH'],
      [onDisk('new', { restore: fileOf('a') }), 'TROUPE_RESTORE_MISMATCH'],
    ] as const)
      await expect(start(a, options)).rejects.toMatchObject({ code });
    const restored = (party: Party) =>
      start(party, { roster, ...onDisk(party.key.name, { restore: fileOf(party.key.name) }) });
    const [first, , last] = await Promise.all([restored(a), restored(b), restored(renewed)]);
    expect(await get(last, 'key')).toBe('kept');
    // With three replicas, a checkpoint becomes stable only if all have restored the same bytes.
    for (let count = 0; count < 20; count++) await first.propose(put('count', count), LONG);
    await until(async () => ((await first.status()).get('a' as never) as pbft.PbftStatus).stableCheckpoint >= 16);

    // A party without a backup gets the state from the others.
    await pbft.bootstrap({ directory: join(folder, 'c'), name: 'Shared', nodes: ['c'] });
    const late = await start(c, { roster, ...onDisk('c', {}) });
    await last.close();
    await late.propose(put('count', 0), LONG);
    expect(await get(late, 'key')).toBe('kept');
  });

  it('reject a second instance before it creates a store', async () => {
    const { a, start } = await consortium();
    await start(a);
    const storage = { directory: testDirectory(), create: true };
    await expect(start(a, { storage })).rejects.toMatchObject({ code: 'TROUPE_PBFT_CANNOT_LISTEN' });
    expect(readdirSync(storage.directory)).toEqual([]);
  });

  it('reject wrong options, keys and rosters', async () => {
    const { a, b, c, d, client, start } = await consortium();
    await start(a);
    for (const [party, options, code] of [
      [a, {}, 'TROUPE_PBFT_CANNOT_LISTEN'],
      [client, {}, 'TROUPE_OPTION_INVALID'],
      [b, { listen: '7400' }, 'TROUPE_OPTION_INVALID'],
      [b, { processes: ['b'] }, 'TROUPE_OPTION_INVALID'],
      [b, { key: 'b.private.json' }, 'TROUPE_PBFT_KEYS_INVALID'],
      [b, { key: { ...c.key, name: 'b' } }, 'TROUPE_PBFT_KEYS_FOREIGN'],
      [b, { roster: 'roster.json' }, 'TROUPE_PBFT_ROSTER_INVALID'],
    ] as const)
      await expect(start(party, options)).rejects.toMatchObject({ code });
    for (const [change, text] of [
      [{ name: 'A' }, 'same name'],
      [{ name: 'a.client' }, 'not ending in'],
      [{ signing: a.entry.signing }, 'same signing key'],
      [{ agreement: 'A'.repeat(43) }, 'unusable'],
      [{ address: a.entry.address }, 'same address'],
      [{ address: 'd:70000' }, 'HOST:PORT'],
      [{ address: undefined }, 'needs 4 replicas'],
    ] as const)
      expect(() => pbft.createRoster([a.entry, b.entry, c.entry, { ...d.entry, ...(change as object) }])).toThrow(text);
  });
});
