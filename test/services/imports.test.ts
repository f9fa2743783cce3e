import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';

/** Returns the modules of Troupe that importing these entry points loads, as `package/src/path`. */
function loadedBy(...specifiers: string[]): string[] {
  const program = `
    import { registerHooks } from 'node:module';
    registerHooks({ load: (url, context, next) => (console.log(url), next(url, context)) });
    for (const specifier of ${JSON.stringify(specifiers)}) await import(specifier);`;
  const urls = execFileSync(process.execPath, ['--input-type=module', '-e', program], {
    cwd: import.meta.dirname,
    encoding: 'utf8',
  });
  return [...urls.matchAll(/\/packages\/(?:[\w-]+\/)?([\w-]+\/src\/.*)/g)].map(([, path]) => path as string);
}

it('importing a service does not load the simulator', () => {
  const names =
    'raft paxos pbft dht cache membership lock saga commit transactions workflow entity durable snapshot service'.split(
      ' ',
    );
  const loaded = loadedBy(...names.map((name) => `troupe/${name}`));
  expect(loaded).toContain('raft/src/service/start.ts');
  expect(loaded.filter((path) => path.startsWith('sim/'))).toEqual([]);
});

it('importing a protocol package loads only its core', () => {
  const names = 'raft paxos pbft dht snapshot membership lock saga commit'.split(' ');
  const loaded = loadedBy(...names.map((name) => `@troupe/${name}`));
  expect(loaded).toContain('raft/src/core/raft.ts');
  expect(loaded.filter((path) => /^(actors|storage|sim)\/|\/src\/(service|sim)\//.test(path))).toEqual([]);
});
