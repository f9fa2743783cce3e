import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { connect as connectSocket } from 'node:net';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { nkeys } from '@nats-io/transport-node';
import { loggerOf } from '@troupe/actors';
import { suiteDirectory } from '@troupe/test/directories';
import { createSystem } from 'troupe';
import { describe, expect, it } from 'vitest';
import { clusterStatus, type NatsOptions, nats } from '../index.ts';
import { hasNatsServer, type NatsBroker, startNats, startProxy } from '../testing/index.ts';

const directory = suiteDirectory();

const logs: unknown[] = [];
const logger = loggerOf(() => (fields, text) => void logs.push(fields, text));
const start = ({ urls }: Pick<NatsBroker, 'urls'>, options: Partial<NatsOptions>) =>
  createSystem({
    logger,
    handleSigterm: false,
    cluster: nats({ servers: urls, name: 'shop', process: 'a', ...options }),
  });

type KeyPair = ReturnType<typeof nkeys.createUser>;
const seedOf = (pair: KeyPair): string => Buffer.from(pair.getSeed()).toString();

function jwt(subject: KeyPair, issuer: KeyPair, claims: object): string {
  const body = { sub: subject.getPublicKey(), iss: issuer.getPublicKey(), nats: { ...claims, version: 2 } };
  const parts = [{ typ: 'JWT', alg: 'ed25519-nkey' }, body].map((part) => Buffer.from(JSON.stringify(part)));
  const signed = parts.map((part) => part.toString('base64url')).join('.');
  return `${signed}.${Buffer.from(issuer.sign(Buffer.from(signed))).toString('base64url')}`;
}

const UNLIMITED = { subs: -1, data: -1, payload: -1 };

function credsFile(name: string, account: KeyPair, lineEnd: string): string {
  const user = nkeys.createUser();
  const block = (title: string, text: string): string =>
    `-----BEGIN ${title}-----\n${text}\n------END ${title}------\n`;
  const token = jwt(user, account, { type: 'user', ...UNLIMITED });
  writeFileSync(
    join(directory, name),
    (block('NATS USER JWT', token) + block('USER NKEY SEED', seedOf(user))).replaceAll('\n', lineEnd),
  );
  return join(directory, name);
}

function withCredsFile(lineEnd: string) {
  const [operator, account] = [nkeys.createOperator(), nkeys.createAccount()];
  const accountJwt = jwt(account, operator, { type: 'account', limits: { ...UNLIMITED, conn: -1 } });
  const config = `operator: ${jwt(operator, operator, { type: 'operator' })}
      resolver: MEMORY
      resolver_preload { ${account.getPublicKey()}: ${accountJwt} }`;
  return [
    config,
    { credsFile: credsFile('right', account, lineEnd) },
    { credsFile: credsFile('wrong', nkeys.createAccount(), lineEnd) },
  ] as const;
}

/** Each returns the server's configuration, the right credentials and wrong ones. */
const METHODS: Record<string, () => readonly [string, Partial<NatsOptions>, Partial<NatsOptions>]> = {
  token: () => ['authorization { token: right-hunter2 }', { token: 'right-hunter2' }, { token: 'wrong-hunter2' }],
  user: () => [
    'authorization { user: ann, password: right-hunter2 }',
    { user: 'ann', pass: 'right-hunter2' },
    { user: 'ann', pass: 'wrong-hunter2' },
  ],
  nkey() {
    const user = nkeys.createUser();
    const config = `authorization { users: [{ nkey: ${user.getPublicKey()} }] }`;
    return [config, { nkey: seedOf(user) }, { nkey: seedOf(nkeys.createUser()) }];
  },
  credsFile: () => withCredsFile('\n'),
  'credsFile with Windows line ends': () => withCredsFile('\r\n'),
};

describe.skipIf(!hasNatsServer())('connections (needs nats-server)', { timeout: 60_000 }, () => {
  it.each(Object.entries(METHODS))('accept the right %s, reject others, and show neither', async (_, method) => {
    const [config, right, wrong] = method();
    await using broker = await startNats({ config, jetStream: false });
    await using _system = await start(broker, right);
    const status = { servers: broker.urls, name: 'shop' };
    const errors = await Promise.all(
      [start(broker, wrong), start(broker, {}), clusterStatus(status)].map((attempt) =>
        attempt.catch((error) => error),
      ),
    );
    expect(errors.map(({ code }) => code)).toEqual(Array(3).fill('TROUPE_CLUSTER_AUTH'));
    expect(inspect([errors, logs], { depth: 9 })).not.toMatch(/hunter2|SU[A-Z0-9]{50}/);
  });

  it('without credentials receive nothing that the cluster sends', async () => {
    await using broker = await startNats({ config: 'authorization { token: secret }', jetStream: false });
    await using _system = await start(broker, { token: 'secret', evictAfter: 100 });
    const socket = connectSocket(Number(broker.urls[0]?.split(':')[1]), '127.0.0.1');
    socket.write('CONNECT {}\r\nSUB troupe.> 1\r\n');
    const lines = (await socket.toArray()).join('').trim().split('\r\n');
    expect(lines).toEqual([expect.stringMatching(/^INFO /), "-ERR 'Authorization Violation'"]);
  });

  it('work with the permissions in the deployment guide, and report missing ones', async () => {
    const publish = ['troupe.shop.>', '$JS.API.STREAM.*.troupe_shop', '$JS.API.STREAM.MSG.GET.troupe_shop'];
    const permissions = JSON.stringify({ publish, subscribe: ['troupe.shop.>'] });
    await using broker = await startNats({
      config: `authorization { users: [{ user: shop, password: secret, permissions: ${permissions} }] }`,
    });
    await using system = await start(broker, { user: 'shop', pass: 'secret' });
    expect(system.cluster.view.number).toBe(1);
    await expect(start(broker, { user: 'shop', pass: 'secret', name: 'bank' })).rejects.toMatchObject({
      code: 'TROUPE_CLUSTER_AUTH',
      message: expect.stringContaining('troupe.bank.>'),
    });
  });

  it('report credentials that cannot be read', async () => {
    for (const options of [{ nkey: 'hunter2' }, { credsFile: join(directory, 'hunter2') }])
      await expect(start({ urls: ['127.0.0.1:1'] }, options)).rejects.toMatchObject({
        code: 'TROUPE_CLUSTER_AUTH',
        message: expect.not.stringContaining('hunter2'),
      });
  });

  it.skipIf(spawnSync('openssl', ['version']).status !== 0)('use mutual TLS (needs openssl)', async () => {
    const [certFile, keyFile] = [join(directory, 'cert.pem'), join(directory, 'key.pem')];
    const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -addext';
    spawnSync('openssl', [
      ...request.split(' '),
      'subjectAltName=DNS:localhost,IP:127.0.0.1',
      '-keyout',
      keyFile,
      '-out',
      certFile,
    ]);
    await using broker = await startNats({
      config: `tls { cert_file: "${certFile}", key_file: "${keyFile}", ca_file: "${certFile}", verify: true }`,
    });
    await using system = await start(broker, { tls: { caFile: certFile, certFile, keyFile } });
    expect(system.cluster.view.number).toBe(1);
    for (const tls of [true, { caFile: certFile }, { caFile: join(directory, 'missing') }] as const)
      await expect(start(broker, { tls, process: 'b' })).rejects.toMatchObject({ code: 'TROUPE_CLUSTER_AUTH' });
  });

  it('do not fall back to plain text if TLS is required', async () => {
    await using broker = await startNats({ jetStream: false });
    for (const options of [{ tls: true }, { servers: `tls://${broker.urls[0]}` }] as const)
      await expect(start(broker, options)).rejects.toMatchObject({ code: 'TROUPE_CLUSTER_AUTH' });
  });

  it('retry after a reset, to report why the server rejects them', async () => {
    await using broker = await startNats({ jetStream: false, config: 'authorization { token: secret }' });
    await using proxy = await startProxy(broker.urls[0] as string);
    proxy.reset(3);
    await expect(start({ urls: [proxy.url] }, { token: 'wrong' })).rejects.toMatchObject({
      code: 'TROUPE_CLUSTER_AUTH',
    });
    proxy.reset(Infinity);
    await expect(start({ urls: [proxy.url] }, { connectTimeout: 500 })).rejects.toMatchObject({
      code: 'TROUPE_CLUSTER_UNREACHABLE',
    });
  });

  it('report a server that is down or does not respond', async () => {
    await using broker = await startNats({ jetStream: false });
    await using proxy = await startProxy(broker.urls[0] as string);
    proxy.cut();
    await broker.servers[0]?.kill();
    const code = 'TROUPE_CLUSTER_UNREACHABLE';
    await expect(start(broker, {})).rejects.toMatchObject({ code, message: expect.stringContaining('refused') });
    await expect(start({ urls: [proxy.url] }, { connectTimeout: 100 })).rejects.toMatchObject({
      code,
      message: expect.stringContaining('no response within 100 ms'),
    });
  });
});
