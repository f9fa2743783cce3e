import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { testDirectory } from '@troupe/test/directories';
import { beforeEach, describe, expect, it } from 'vitest';
import { checkLinks } from '../verify/links.ts';
import { type Package, readPackages } from '../workspace.ts';
import { RUNTIME } from './join.ts';
import { finish, stage } from './stage.ts';

let root: string;

function write(files: Record<string, string>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
}

const built = (name: string) => ({
  [`packages/a/src/${name}.ts`]: '',
  [`packages/a/dist/${name}.js`]: '',
  [`packages/a/dist/${name}.d.ts`]: '',
  [`packages/a/dist/${name}.js.map`]: '{}',
});

beforeEach(() => {
  root = testDirectory();
  const manifest = { name: '@troupe/a', version: '0.1.0', exports: { '.': './src/index.ts' } };
  write({ LICENSE: 'MIT', 'packages/a/README.md': '# a', 'packages/a/package.json': JSON.stringify(manifest) });
});

const stageIt = () => stage(readPackages(root)[0] as Package, join(root, 'out'), root);

describe('staging', () => {
  it('takes the built modules that ship, the manifest, the README and the licence', async () => {
    write({ ...built('index'), ...built('index.test'), ...built('fixtures/a'), ...built('lost.bug') });
    write({ 'packages/a/dist/older.js': 'left by an older build', 'packages/a/dist/index.d.ts.map': '{}' });
    expect((await stageIt()).sort()).toEqual(
      ['LICENSE', 'README.md', 'package.json', 'dist/index.js', 'dist/index.d.ts'].sort(),
    );
    expect(readFileSync(join(root, 'out/package.json'), 'utf8')).toContain('"default": "./dist/index.js"');
  });

  it('joins the modules of the runtime, as far as its entries and what threads load by URL allow', async () => {
    const manifest = { name: '@troupe/threads', version: '0.1.0', exports: { '.': './src/index.ts' } };
    const sources = {
      index: "export { Part } from './deep/part.ts';\nexport const worker = new URL('./worker.ts', import.meta.url);",
      worker: "import { Part } from './deep/part.ts';\nexport const name: string = new Part().constructor.name;",
      'deep/part': 'export class Part {}',
      'a.fixture': "export const other = new URL('./other.ts', import.meta.url);",
    };
    write({ 'packages/threads/README.md': '', 'packages/threads/package.json': JSON.stringify(manifest) });
    for (const [name, text] of Object.entries(sources))
      write({ [`packages/threads/src/${name}.ts`]: text, [`packages/threads/dist/${name}.d.ts`]: '' });
    const threads = readPackages(root).find(({ id }) => id === 'threads') as Package;
    const modules = (await stage(threads, join(root, 'out'), root)).filter((path) => path.endsWith('.js'));
    expect(modules).toEqual(['dist/index.js', 'dist/worker.js', expect.stringMatching(/^dist\/shared-.*\.js$/)]);
    const { worker } = await import(join(root, 'out/dist/index.js'));
    expect(worker.href).toMatch(/out\/dist\/worker\.js$/);
    expect((await import(worker.href)).name).toBe('Part');
  });

  it('joins the modules of a service, which keep their URLs and share their state', async () => {
    const exports = { '.': './src/index.ts', './service': './src/service/index.ts' };
    const sources = {
      index: "export { state } from './state.ts';",
      state: 'export const state: string[] = [];',
      'service/index': "export { state } from '../state.ts';\nexport { url } from './deep/actor.ts';",
      'service/deep/actor': `
        import { state } from '../../state.ts';
        const define = (meta: ImportMeta) => meta.url;
        state.push('import.meta');
        export const url = define(import.meta);`,
    };
    const folder = 'packages/raft';
    const manifest = { name: '@troupe/raft', version: '0.1.0', exports };
    write({ [`${folder}/README.md`]: '', [`${folder}/package.json`]: JSON.stringify(manifest) });
    for (const [name, text] of Object.entries(sources))
      write({ [`${folder}/src/${name}.ts`]: text, [`${folder}/dist/${name}.d.ts`]: '' });
    const raft = readPackages(root).find(({ id }) => id === 'raft') as Package;
    expect(await stage(raft, join(root, 'out'), root)).not.toContain('dist/state.js');
    const core = await import(join(root, 'out/dist/index.js'));
    expect(core.state).toEqual([]);
    const service = await import(join(root, 'out/dist/service/index.js'));
    expect(Object.keys(service).sort()).toEqual(['state', 'url']);
    expect(service.url).toMatch(/out\/dist\/service\/deep\/actor\.js$/);
    expect((await import(service.url)).url).toBe(service.url);
    expect(core.state).toEqual(['import.meta']);
  });

  it('replaces relative links in a README with their paths, unless the manifest names a repository', async () => {
    const code = '`on[kind](state)`\n```ts\non[kind](state);\n```\n[here](#a) [there](https://example.org)';
    const linked = `[\`@troupe/b\`](../b) and [the\nrest](../../docs/rest.md#b) ${code}`;
    write({ ...built('index'), 'packages/a/README.md': linked });
    await stageIt();
    expect(readFileSync(join(root, 'out/README.md'), 'utf8')).toBe(
      `\`@troupe/b\` (\`packages/b\`) and the\nrest (\`docs/rest.md\`) ${code}`,
    );
    const manifest = JSON.parse(readFileSync(join(root, 'packages/a/package.json'), 'utf8'));
    write({ 'packages/a/package.json': JSON.stringify({ ...manifest, repository: 'github:a/b' }) });
    await stageIt();
    expect(readFileSync(join(root, 'out/README.md'), 'utf8')).toBe(linked);
  });

  it('ships the manual in the facade, with working links', async () => {
    write({
      'packages/troupe/package.json': JSON.stringify({ name: 'troupe', version: '0.1.0', files: ['dist'] }),
      'packages/troupe/README.md': '[errors](../../docs/errors.md#codes)',
      'docs/errors.md': '# Codes\n[a](../packages/a)',
    });
    const out = join(root, 'out');
    const staged = await stage(readPackages(root)[1] as Package, out, root);
    const read = (path: string) => readFileSync(join(out, path), 'utf8');
    expect(read('README.md')).toBe('[errors](manual/docs/errors.md#codes)');
    expect(JSON.parse(read('package.json')).files).toEqual(['dist', 'manual']);
    expect(checkLinks(staged.map((path) => ({ path, text: read(path) })))).toEqual([]);
  });

  it('takes rules for linters as they are', async () => {
    write({ ...built('index'), 'packages/a/lint/rule.grit': 'language js' });
    expect(await stageIt()).toContain('lint/rule.grit');
    expect(readFileSync(join(root, 'out/lint/rule.grit'), 'utf8')).toBe('language js');
  });

  it('refuses a module that is not built', async () => {
    write({ ...built('index'), 'packages/a/src/new.ts': '' });
    await expect(stageIt()).rejects.toThrow(/Expected dist\/new\.js of packages\/a\/src\/new\.ts, got nothing/);
  });

  it('leaves out what declares other modules to the compiler', async () => {
    write({ ...built('index'), 'packages/a/src/other.d.ts': "declare module 'other';" });
    expect(await stageIt()).not.toContainEqual(expect.stringContaining('other'));
  });

  it('makes declarations and worker entries name what ships', () => {
    expect(
      finish('a.d.ts', 'export * from \'./b.ts\';\ntype A = import("./c.ts").C;\n//# sourceMappingURL=a.d.ts.map\n'),
    ).toBe('export * from \'./b.js\';\ntype A = import("./c.js").C;\n');
    expect(finish('a.js', "new Worker(new URL('./w.ts', import.meta.url)); load('./user.ts');")).toBe(
      "new Worker(new URL('./w.js', import.meta.url)); load('./user.ts');",
    );
  });
});

describe('the runtime', () => {
  it('is all that a thread loads of Troupe', () => {
    const needed = readPackages()
      .filter(({ id }) => RUNTIME.has(id))
      .flatMap(({ manifest }) => Object.keys(manifest.dependencies ?? {}))
      .filter((name) => name.startsWith('@troupe/'));
    expect(new Set(['@troupe/threads', ...needed])).toEqual(new Set([...RUNTIME].map((id) => `@troupe/${id}`)));
  });
});
