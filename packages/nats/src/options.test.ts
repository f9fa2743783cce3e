import { inspect } from 'node:util';
import { createSystem, defineActor } from 'troupe';
import { describe, expect, it } from 'vitest';
import { escapeName } from './broker/subjects.ts';
import { type NatsOptions, nats } from './index.ts';
import { createNodeTableMemory, NodeTable } from './node/node-table.ts';

const VALID = { servers: '127.0.0.1:1', name: 'shop', process: 'a' };
const INVALID = { code: 'TROUPE_OPTION_INVALID' };

describe('nats', () => {
  it.each([
    { servers: [] },
    { servers: 'http://host' },
    { servers: 'nats://user:hunter2@host' },
    { name: '' },
    { process: 'a\nb' },
    { process: '\ud800' },
    { process: 'é'.repeat(33) },
    { token: ['hunter2'] },
    { pass: 'hunter2' },
    { token: 'hunter2', nkey: 'hunter2' },
    { tls: { keyFile: 'hunter2\nkey' } },
    { tls: { key: 'hunter2' } },
    { peerTimeout: 0 },
    { replicas: 6 },
    { password: 'hunter2' },
  ])('rejects %j without showing credentials', (options) => {
    const rejected = expect.objectContaining({ ...INVALID, message: expect.not.stringContaining('hunter2') });
    expect(() => nats({ ...VALID, ...options } as NatsOptions)).toThrow(rejected);
  });

  it('keeps credentials out of its result', () => {
    expect(inspect(nats({ ...VALID, token: 'hunter2' }), { depth: 9, showHidden: true })).not.toContain('hunter2');
  });
});

describe('createSystem', () => {
  const define = (url: string) => defineActor({ url }, 'Same', { init: () => ({}), on: {} });
  const [one, two] = [define('file:///one.ts'), define('file:///two.ts')];

  it.each([
    ['a cluster that nats did not create', { cluster: VALID }],
    ['a single definition', { definitions: one }],
    ['a list with something else', { definitions: [one, 'two'] }],
    ['two definitions with one name', { definitions: { one, two } }],
  ])('rejects %s', async (_, options) => {
    await expect(createSystem({ cluster: nats(VALID), ...(options as object) })).rejects.toMatchObject(INVALID);
  });

  it('rejects definitions that cannot be imported', async () => {
    const options = { cluster: nats(VALID), definitions: new URL('file:///missing/actors.js') };
    await expect(createSystem(options)).rejects.toMatchObject({ code: 'TROUPE_MODULE_LOAD' });
  });
});

it('escapes distinct names to distinct subject tokens, even if case is ignored (cluster-11)', () => {
  const parts = ['', 'a', 'A', '.', '_', '2e', '_2e', '*', '>', ' ', '/', 'é', '😀'];
  const names = new Set(parts.flatMap((a) => parts.flatMap((b) => parts.map((c) => a + b + c))));
  const tokens = [...names].map(escapeName);
  expect(tokens.filter((token) => !/^[a-z0-9_-]*$/.test(token))).toEqual([]);
  expect(new Set(tokens).size).toBe(names.size);
});

it('gives a remote node the same index in every view of the shared table', () => {
  const memory = createNodeTableMemory();
  const tables = [new NodeTable(memory), new NodeTable(memory)];
  const nodes = Array.from({ length: 2_000 }, (_, at) => ({ id: `${at}.0`, process: 'é'.repeat(32), name: `n${at}` }));
  const indexes = nodes.map((node, at) => tables[at % 2]?.add(node) as number);
  for (const table of tables) {
    expect(nodes.map((node) => table.add(node))).toEqual(indexes);
    expect(indexes.map((index) => table.at(index))).toEqual(nodes);
  }
});
