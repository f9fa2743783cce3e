import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readEntry } from '@troupe/pbft/internal';
import { createRoster, generateParty, readKey, readRoster } from 'troupe/pbft';
import { expect, it, vi } from 'vitest';
import { testDirectory } from '../directories.ts';

const roster = createRoster([...'abcd'].map((name) => generateParty({ name, address: `${name}:7400` }).entry));
const textOf = (kind: string, content = {}) =>
  JSON.stringify({ version: 1, format: `troupe-pbft-${kind}`, ...content });

function fileWith(content: string | Buffer): string {
  const file = join(testDirectory(), 'file.json');
  writeFileSync(file, content);
  return file;
}

it('reads a roster in UTF-8, and in UTF-16 with a byte order mark', async () => {
  const text = `${textOf('roster', roster)}\r\n`;
  const marked = `\ufeff${text}`;
  for (const content of [text, marked, Buffer.from(marked, 'utf16le'), Buffer.from(marked, 'utf16le').swap16()])
    expect(await readRoster(fileWith(content))).toEqual(roster);
  await expect(readRoster(fileWith(Buffer.from(text, 'utf16le')))).rejects.toThrow('byte order mark');
});

it('reports an unknown field, with its file', async () => {
  using warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
  const entry = fileWith(textOf('entry', roster.replicas[0]).replace('address', 'Address'));
  await readEntry(entry);
  await readRoster(fileWith(textOf('roster', roster)));
  expect(warn.mock.calls).toEqual([[expect.stringMatching(/file\.json.*"Address"/)]]);
  const broken = fileWith(textOf('roster', roster).replace('address', 'Address'));
  await expect(readRoster(broken)).rejects.toThrow(/file\.json.*address of a.*"Address"/);
});

it('names the file of an invalid entry or key', async () => {
  const entry = fileWith(textOf('entry', { ...roster.replicas[0], address: '7400' }));
  await expect(readEntry(entry)).rejects.toThrow(entry);
  const key = fileWith(textOf('private-key', { name: 'a' }));
  await expect(readKey(key)).rejects.toThrow(key);
});
