import { readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { readKeys } from '@troupe/pbft/service';
import { testDirectory } from '@troupe/test/directories';
import { describe, expect, it, vi } from 'vitest';
import { UsageError } from './command.ts';
import { pbft } from './pbft.ts';
import { troupe } from './troupe.fixture.ts';

describe('troupe pbft', () => {
  it('writes a key set once, and bootstraps stores', async () => {
    const folder = testDirectory();
    const keygen = ['pbft', 'keygen', join(folder, 'keys'), '--nodes', 'a,b, c', '--nodes', 'd', '--json'];
    expect(JSON.parse((await troupe(keygen)).stdout).files).toHaveLength(6);
    expect((await readKeys(join(folder, 'keys'))).replicas.map(({ name }) => name)).toEqual(['a', 'b', 'c', 'd']);
    const again = await troupe(keygen);
    expect([again.code, JSON.parse(again.stdout).error.code]).toEqual([1, 'TROUPE_PBFT_KEYS_NOT_WRITTEN']);
    await troupe(['pbft', 'bootstrap', join(folder, 'data'), '--cluster', 'Store', '--nodes', 'a,b,c,d']);
    expect(await readdir(join(folder, 'data'))).toEqual(['a', 'b', 'c', 'd']);
  });

  it("builds and checks a roster from the parties' public entries", async () => {
    const folder = testDirectory();
    using write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
    const run = async (args: string) => {
      await pbft.run([...args.split(' ').map((each) => each.replace('~', folder)), '--json']);
      return JSON.parse(write.mock.lastCall?.[0] as string);
    };
    const entries = (names: string): string => [...names].map((name) => `~/${name}.public.json`).join(' ');
    for (const name of 'abcd') await run(`key ~ --name ${name} --address ${name}.example:7400`);
    const { files } = await run('key ~ --name e');
    if (process.platform !== 'win32') expect((await stat(files[0])).mode & 0o077).toBe(0);
    const { id, fingerprint } = await run(`roster ~/one.json ${entries('abcd')}`);
    expect(await run(`roster ~/same.json ${entries('dcba')}`)).toMatchObject({ fingerprint });
    expect(await run('check ~/one.json --key ~/a.private.json')).toMatchObject({ ok: true, fingerprint, faults: 1 });
    const text = await readFile(`${folder}/one.json`, 'utf8');
    const sorted = ['address', 'agreement', 'clients', 'format', 'name', 'replicas', 'signing', 'version'];
    await writeFile(`${folder}/sorted.json`, JSON.stringify(JSON.parse(text), sorted));
    expect(await run('check ~/sorted.json')).toMatchObject({ fingerprint });
    await writeFile(`${folder}/moved.json`, text.replace('a.example', 'z.example'));
    expect(await run('check ~/moved.json')).not.toMatchObject({ fingerprint });
    await writeFile(`${folder}/edited.json`, `// a has moved\n${text}`);
    await expect(run('check ~/edited.json')).rejects.toThrow('not a valid JSON');
    const larger = await run(`roster ~/larger.json ${entries('abcde')}`);
    expect([larger.id, larger.fingerprint === fingerprint]).toEqual([id, false]);
    for (const [args, code] of Object.entries({
      'key ~ --name a': 'TROUPE_PBFT_KEYS_NOT_WRITTEN',
      'check ~/one.json --key ~/e.private.json': 'TROUPE_PBFT_KEYS_FOREIGN',
      'check ~/one.json --restore ~/none': 'TROUPE_BACKUP_MISSING',
      [`roster ~/new.json ${entries('abce')}`]: 'TROUPE_PBFT_ROSTER_INVALID',
      [`roster ~/new.json ${entries('abcd')} ~/e.private.json`]: 'TROUPE_PBFT_KEYS_INVALID',
    }))
      await expect(run(args)).rejects.toMatchObject({ code });
  });

  it.each([
    'keygen',
    'key keys',
    'key keys --name ../a',
    'key keys --name a --address 7400',
    'roster roster.json',
    'check roster.json --name a',
    'rotate keys --nodes a,b,c,d',
    'keygen keys',
    'keygen keys --nodes a,b,c',
    'keygen keys --nodes a,b,c,../d',
    'keygen keys --nodes a,b,c,d --cluster x',
    'bootstrap data --nodes a,b,c,d',
  ])('rejects the arguments: %s', async (args) => {
    await expect(pbft.run(args.split(' '))).rejects.toBeInstanceOf(UsageError);
  });
});
