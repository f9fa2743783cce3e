import { existsSync } from 'node:fs';
import { expect, it } from 'vitest';
import { currentModuleUrl } from './moved-modules.ts';

const urlOf = (folder: string) => new URL(`../../../../${folder}/src/index.ts`, import.meta.url).href;

it.each([
  ...['protocol', 'clocks', 'quorum', 'hash-ring', 'state-machine', 'compose', 'ids'].map(
    (id) => `building-blocks/${id}`,
  ),
  'more-protocols/membership',
  'more-protocols/paxos',
  'testing/simulations',
])('finds the package that a checkout had in %s, and before that in no group', (folder) => {
  const id = folder.split('/')[1] as string;
  const current = currentModuleUrl(urlOf(folder));
  expect([current.endsWith(`/${id}/src/index.ts`), existsSync(new URL(current))]).toEqual([true, true]);
  expect([currentModuleUrl(urlOf(id)), currentModuleUrl(current)]).toEqual([current, current]);
});

it("leaves an application's packages alone", () => {
  for (const url of [urlOf('mine/queue'), 'file:///app/packages/building-blocks/compose/src/index.ts'])
    expect(currentModuleUrl(url)).toBe(url);
});
