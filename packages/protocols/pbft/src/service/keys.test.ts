import { createHmac, randomBytes } from 'node:crypto';
import { readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { testDirectory } from '@troupe/test/directories';
import { describe, expect, it } from 'vitest';
import { cryptographyOf, hmacOfDigests } from './cryptography.ts';
import { readKeys, writeKeys } from './key-files.ts';
import { generateKeys, keysFor } from './keys.ts';

const nodes = ['a', 'b', 'c', 'd'];
const keys = generateKeys({ nodes });

describe('cryptography', () => {
  const [a, b, c] = ['a', 'b', 'c'].map((name) => cryptographyOf(keysFor(keys, 'replicas', name)));
  const digest = a!.digest(Uint8Array.of(1));

  it('computes the same HMAC as node:crypto', () => {
    const key = randomBytes(32);
    expect(hmacOfDigests(key)(digest)).toBe(createHmac('sha256', key).update(digest).digest('base64'));
  });

  it('gives each pair its own MAC key', () => {
    expect(a!.mac('b', digest)).toBe(b!.mac('a', digest));
    expect(new Set([a!.mac('b', digest), a!.mac('c', digest), c!.mac('b', digest)]).size).toBe(3);
  });

  it('accepts only the unaltered signature of the named signer', () => {
    const signature = a!.sign(digest);
    expect(b!.verify('a', digest, signature)).toBe(true);
    expect([
      b!.verify('c', digest, signature),
      b!.verify('stranger', digest, signature),
      b!.verify('a', a!.digest(Uint8Array.of(2)), signature),
      b!.verify('a', digest, `${signature} `),
      b!.verify('a', digest, ''),
    ]).not.toContain(true);
  });
});

describe('key files', () => {
  it('round-trip, and private files are readable by their owner only', async () => {
    const dir = testDirectory();
    await writeKeys(dir, keys);
    const read = await readKeys(dir);
    expect({ ...read, privateKeys: new Set(read.privateKeys) }).toEqual({
      ...keys,
      privateKeys: new Set(keys.privateKeys),
    });
    if (process.platform !== 'win32') expect((await stat(join(dir, 'a.private.json'))).mode & 0o077).toBe(0);
  });

  it('are written completely or not at all, and never replaced', async () => {
    const dir = testDirectory();
    await writeFile(join(dir, 'c.private.json'), 'precious');
    await expect(writeKeys(dir, keys)).rejects.toMatchObject({ code: 'TROUPE_PBFT_KEYS_NOT_WRITTEN' });
    expect(await readdir(dir)).toEqual(['c.private.json']);
    expect(await readFile(join(dir, 'c.private.json'), 'utf8')).toBe('precious');
  });

  it('are read after an editor has added a byte order mark and CRLF', async () => {
    const dir = testDirectory();
    const [path = ''] = await writeKeys(dir, keys);
    await writeFile(path, `\ufeff${(await readFile(path, 'utf8')).replaceAll('\n', '\r\n')}`);
    expect((await readKeys(dir)).replicas).toEqual(keys.replicas);
  });

  it('are rejected when foreign, damaged or missing', async () => {
    const dir = testDirectory();
    await writeKeys(dir, keys);
    const foreign = JSON.stringify({ version: 1, ...generateKeys({ nodes }).privateKeys[0] });
    for (const [text, code] of [
      [foreign, 'TROUPE_PBFT_KEYS_FOREIGN'],
      [foreign.replace('"version":1', '"version":2'), 'TROUPE_PBFT_KEYS_INVALID'],
      [foreign.slice(0, 60), 'TROUPE_PBFT_KEYS_INVALID'],
      ['{"version":1,"name":"a"}', 'TROUPE_PBFT_KEYS_INVALID'],
      ['null', 'TROUPE_PBFT_KEYS_INVALID'],
    ] as const) {
      await writeFile(join(dir, 'a.private.json'), text);
      await expect(readKeys(dir)).rejects.toMatchObject({ code });
    }
    await rm(join(dir, 'public.json'));
    await expect(readKeys(dir)).rejects.toMatchObject({ code: 'TROUPE_PBFT_KEYS_MISSING' });
  });

  it.each([[['../a']], [['a', 'A']], [['client']], [[]]])('cannot be generated for the replicas %j', (names) => {
    expect(() => generateKeys({ nodes: names })).toThrow(expect.objectContaining({ code: 'TROUPE_OPTION_INVALID' }));
  });
});
