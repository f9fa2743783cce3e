import { inspect } from 'node:util';
import { createSystem, defineActor } from 'troupe';
import { describe, expect, it } from 'vitest';
import { type NatsOptions, nats } from './index.ts';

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
    { role: 'worker' },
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
    const options = {
      cluster: nats(VALID),
      definitions: new URL('file:///missing/actors.js'),
    };
    await expect(createSystem(options)).rejects.toMatchObject({ code: 'TROUPE_MODULE_LOAD' });
  });
});
