import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { allowInspector, inspect } from 'troupe/inspector';
import { describe, expect, it } from 'vitest';
import { inspected } from './fixtures/client.ts';
import { Box } from './fixtures/definitions.ts';

/** `fetch` cannot set the Host header. */
async function statusOf(url: URL, path: string, headers: Record<string, string> = {}, method = 'GET') {
  const sent = request({ host: url.hostname, port: url.port, path, method, headers, agent: false }).end();
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  return response.resume().statusCode;
}

describe('the server of the inspector', () => {
  it('listens on loopback, and rejects a missing or wrong token on every path', async () => {
    const { url } = await inspected();
    expect(url.href).toMatch(/^http:\/\/127\.0\.0\.1:\d+\/\?token=[\w-]{43}$/);
    for (const path of ['/', '/api/overview', '/diagram?id=1', '/other', '/api/overview?token=', '/?token=wrong'])
      expect(await statusOf(url, path), path).toBe(401);
    expect(await (await fetch(url.origin)).text()).toMatch(/^The token is missing or wrong/);
    expect(await statusOf(url, '/api/overview', { authorization: 'Bearer wrong' })).toBe(401);
    expect(await statusOf(url, `/api/overview${url.search}`)).toBe(200);
  });

  it('rejects a foreign origin or host, even with the token', async () => {
    const { url } = await inspected({ allowedHosts: ['ops.example'] });
    const status = (headers: Record<string, string>) => statusOf(url, `/api/overview${url.search}`, headers);
    for (const origin of ['http://evil.example', 'null', 'http://127.0.0.1:1'])
      expect(await status({ origin }), origin).toBe(403);
    for (const host of ['evil.example', `127.0.0.1.evil.example:${url.port}`, 'localhost:1@evil.example'])
      expect(await status({ host, origin: `http://${host}` }), host).toBe(403);
    expect(await status({ origin: url.origin })).toBe(200);
    expect(await status({ host: 'localhost:9000' })).toBe(200);
    expect(await status({ host: 'ops.example', origin: 'https://ops.example' })).toBe(200);
  });

  it('rejects every action in read-only mode', async () => {
    const { post } = await inspected();
    for (const action of ['kill', 'transfer', 'retry', 'cancel', 'requeue'])
      await expect(post(action, { node: 'n1' })).rejects.toThrow(/^403 .*read-only/);
  });

  it('runs an action only for a POST with the token in a header', async () => {
    const { url, get, post } = await inspected({ actions: true });
    expect(await statusOf(url, `/api/kill${url.search}&node=n1`, {}, 'POST')).toBe(401);
    expect(await statusOf(url, '/api/kill', { authorization: `Bearer ${url.search.slice(7)}` }, 'PUT')).toBe(405);
    await expect(get('kill', { node: 'n1' })).rejects.toThrow(/^404/);
    await expect(post('kill')).rejects.toThrow("400 The parameter 'node' is missing.");
  });

  it('serves one self-contained page under a strict policy', async () => {
    const response = await fetch((await inspected()).url);
    const policy = response.headers.get('content-security-policy');
    expect(policy).toMatch(/^default-src 'none';.* script-src 'sha256-[^ ]+'; style-src 'sha256-[^ ]+';/);
    expect(policy).not.toMatch(/unsafe|\*|http/);
    expect(response.headers.get('referrer-policy')).toBe('no-referrer');
    expect(await response.text()).toContain('Deepest mailbox');
  });

  it('answers bad parameters with an error that names them', async () => {
    const { get } = await inspected();
    await expect(get('actors', { sort: 'age' })).rejects.toThrow(/^400 Expected 'sort' to be one of/);
    await expect(get('actors', { offset: '1000000' })).rejects.toThrow(/^400 Expected 'offset'/);
    await expect(get('actor', { node: 'n9', id: '1' })).rejects.toThrow("404 This process has no node 'n9'.");
    await expect(get('actor', { node: 'main', id: '99' })).rejects.toThrow(/^404 Node main has no actor 99/);
    await expect(get('ring', { name: 'none' })).rejects.toThrow("404 The dht service 'none' is not running.");
    await expect(get('actors', { process: 'other' })).rejects.toThrow(/^404 No process named 'other'/);
    await expect(get('constructor')).rejects.toThrow(/^404/);
    await expect(get('record')).rejects.toThrow(/trace/);
  });

  it('rejects invalid options, a port in use and a stopped system', async () => {
    const { system, url } = await inspected();
    const invalid = [{ port: -1 }, { token: 'short' }, { host: '' }, { actions: 'yes' }, { redact: 1 }, { prot: 1 }];
    for (const options of [...invalid, { allowedHosts: ['a.example:80'] }, null])
      await expect(inspect(system, options as never)).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
    await expect(allowInspector({} as never)).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
    await expect(inspect(system, { port: Number(url.port) })).rejects.toMatchObject({
      code: 'TROUPE_INSPECTOR_LISTEN',
    });
    await system[Symbol.asyncDispose]();
    await expect(inspect(system)).rejects.toMatchObject({ code: 'TROUPE_STOPPED' });
    await expect(fetch(url)).rejects.toThrow('fetch failed');
  });
});

describe('the values of the application', () => {
  it('are hidden by default, whatever the request asks for', async () => {
    const { system, get } = await inspected();
    const box = await system.spawn(Box, 'private');
    const { id } = (await get('actors', { search: 'box' })).rows[0];
    expect((await get('actor', { node: 'main', id, state: 'shown' })).values).toEqual([{ label: 'state' }]);
    await system.stop(box);
    box.tell.touch('private');
    const { rows } = await get('dead-letters', { state: 'shown' });
    expect(rows).toMatchObject([{ message: 'touch', reason: 'stopped' }]);
    expect(rows[0].values).toEqual([{ label: 'payload' }]);
  });

  it('pass through the redact function', async () => {
    const redact = (value: any, { kind, type, id }: { kind: string; type: string; id: string }) => {
      if (id === 'broken') throw new Error('private');
      if (id === 'async') return Promise.reject(new Error('private'));
      value.contents.card = `${kind} ${type} ${id}`;
      return value;
    };
    const { system, get } = await inspected({ state: true, redact });
    const stateOf = async (name: string) => {
      await system.spawn(Box, { card: '4242', apiKey: 'private' }, { name });
      const { id } = (await get('actors', { search: name })).rows[0];
      return (await get('actor', { node: 'main', id })).values[0].value;
    };
    expect(await stateOf('wallet')).toEqual({ contents: { card: 'actor Box wallet', apiKey: '[redacted]' } });
    expect(await stateOf('broken')).toBe('[the redact function threw]');
    expect(await stateOf('async')).toBe('[the redact function must be synchronous]');
  });

  it('do not leak credentials through an error message', async () => {
    const { system, get } = await inspected();
    await (await system.spawn(Box, 0)).ask.fail('Cannot reach postgres://ann:p@ss@db/shop').catch(() => {});
    const [{ text }] = (await get('overview')).processes[0].overview.incidents;
    expect(text).toBe('Failed in fail: Cannot reach postgres://[redacted]@db/shop');
  });
});
