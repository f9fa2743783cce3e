import { describe, expect, it } from 'vitest';
import type { Manifest, Member, Package } from '../workspace.ts';
import { show } from './finding.ts';
import { checkLayering } from './layering.ts';
import { readArchitecture } from './layers.ts';

const EXPORTS = { '.': './src/index.ts', './internal/*': null };

function pack(
  id: string,
  files: Record<string, string>,
  manifest: Partial<Manifest> = {},
  references?: string[],
): Package {
  const dependencies = manifest.dependencies ?? {};
  const siblings = Object.keys(dependencies).filter((name) => name.startsWith('@troupe/'));
  return {
    id,
    manifest: { name: `@troupe/${id}`, version: '0.1.0', exports: EXPORTS, ...manifest },
    folder: `packages/${id}`,
    references: references ?? siblings.map((name) => name.slice('@troupe/'.length)),
    sources: Object.entries(files).map(([path, text]) => ({ path: `packages/${id}/src/${path}`, text })),
  };
}

const PROTOCOL = pack('protocol', { 'index.ts': 'export const a = 1;' });
const on = (...names: string[]): Partial<Manifest> => ({
  dependencies: Object.fromEntries(names.map((name) => [name, '^0.1.0'])),
});

const member = (folder: string, text: string): Member => ({
  folder,
  manifest: { name: `@troupe/${folder}`, version: '0.0.0', ...on('@troupe/protocol') },
  sources: [{ path: `${folder}/a/main.ts`, text }],
});

/** Makes every module an entry point, so that none is reported as unreachable. */
function reach(one: Package): Package {
  const shipped = one.sources.filter((source) => !/(test|fixture)\.ts$/.test(source.path));
  const entries = shipped.map((source) => [source.path, source.path.replace(`packages/${one.id}/`, './')]);
  return { ...one, manifest: { ...one.manifest, bin: Object.fromEntries(entries) } };
}

function check(packages: Package[], members: Member[] = [], architecture = readArchitecture()): string[] {
  const tools = ['vitest', 'fast-check'];
  return checkLayering({ architecture, packages: packages.map(reach), members, tools }).map(show);
}

describe('layering', () => {
  it('accepts declared imports from lower layers', () => {
    const codec = pack('codec', { 'index.ts': "import { a } from '@troupe/protocol';" }, on('@troupe/protocol'));
    expect(check([PROTOCOL, codec])).toEqual([]);
  });

  it('rejects an import that goes up', () => {
    const codec = pack('codec', { 'index.ts': "import '@troupe/actors';" }, on('@troupe/actors'));
    expect(check([codec, pack('actors', {})])).toEqual([
      'packages/codec/src/index.ts:1  may not import @troupe/actors: imports go down only: codec is in the algorithms layer, actors in the kernel layer',
    ]);
  });

  it('rejects an import within a layer, even of a type', () => {
    const saga = pack('saga', { 'saga.ts': "import type { Lock } from '@troupe/lock';" }, on('@troupe/lock'));
    expect(check([saga, pack('lock', {})])).toEqual([
      expect.stringContaining('saga is in the protocols layer, lock in the protocols layer'),
    ]);
  });

  it('applies the layers to tests', () => {
    const codec = pack(
      'codec',
      { 'a.test.ts': "import '@troupe/actors';" },
      { devDependencies: { '@troupe/actors': '*' } },
    );
    expect(check([codec, pack('actors', {})])).toEqual([expect.stringContaining('imports go down only')]);
  });

  it('rejects a pure package that imports an impure one, even from a lower layer', () => {
    const raft = pack('raft', { 'raft.ts': "import '@troupe/actors';" }, on('@troupe/actors'));
    expect(check([raft, pack('actors', {})])).toEqual([
      expect.stringContaining('a core is pure, and packages/actors/src/index.ts is not'),
    ]);
  });

  it('rejects a host that imports a protocol, and check importing the protocols it checks', () => {
    const threads = pack('threads', { 'a.ts': "import '@troupe/raft';" }, on('@troupe/raft'));
    const checker = pack('check', { 'a.ts': "import '@troupe/actors';" }, on('@troupe/actors'));
    expect(check([threads, checker, pack('raft', {}), pack('actors', {})])).toEqual([
      expect.stringContaining('imports go down only: threads'),
      expect.stringContaining('check sees histories'),
    ]);
  });

  it('keeps core/ pure, and lets service/ and sim/ use their host', () => {
    const text = "import 'node:path'; export const now = async () => Date.now();";
    expect(check([pack('raft', { 'core/a.ts': '', 'service/a.ts': text, 'sim/a.ts': text })])).toEqual([]);
    expect(check([pack('raft', { 'core/a.ts': text })])).toHaveLength(3);
  });

  it.each([
    ['core/a.ts', '../service/b.ts', 'a core is pure'],
    ['index.ts', './service/b.ts', 'a core is pure'],
    ['service/a.ts', '../sim/b.ts', 'only sim/ may import'],
  ])('rejects %s importing %s', (path, target, problem) => {
    expect(check([pack('raft', { [path]: `import '${target}';` })])).toEqual([expect.stringContaining(problem)]);
  });

  it('lets a core import another core but not its service, and only sim/ import the simulator', () => {
    const raft = pack('raft', {}, { exports: { ...EXPORTS, './service': './src/service/index.ts' } });
    const text = "import '@troupe/raft'; import '@troupe/raft/service'; import '@troupe/sim';";
    const found = (path: string) =>
      check([pack('lock', { [path]: text }, on('@troupe/raft', '@troupe/sim')), raft, pack('sim', {})]);
    expect(found('core/a.ts')).toEqual([
      expect.stringContaining('raft/service: a core is pure'),
      expect.stringContaining('sim: a core is pure'),
    ]);
    expect(found('service/a.ts')).toEqual([expect.stringContaining('only sim/ may import')]);
    expect(found('sim/a.ts')).toEqual([]);
  });

  it('rejects a module of a protocol outside the three folders', () => {
    expect(check([pack('raft', { 'core/a.ts': '', 'b.ts': '' })])).toEqual([
      expect.stringContaining('move it to core/'),
    ]);
  });

  it('limits a package to its allowed siblings', () => {
    const broadcast = pack('broadcast', { 'a.ts': "import '@troupe/codec';" }, on('@troupe/codec'));
    expect(check([broadcast, pack('codec', {})])).toEqual([expect.stringContaining('broadcast imports protocol')]);
  });

  it('rejects a package without a layer', () => {
    expect(check([pack('novel', {})])).toEqual(['scripts/verify/layers.json  gives novel no layer: add it to one']);
  });

  it('rejects a relative import that leaves the package', () => {
    const codec = pack('codec', { 'deep/a.ts': "import '../../../protocol/src/index.ts'; import '../b.ts';" });
    expect(check([codec])).toEqual([expect.stringContaining('leaves the package')]);
  });

  it('rejects a relative import without .ts', () => {
    expect(check([pack('codec', { 'a.ts': "import './b.js';" })])).toEqual([
      expect.stringContaining('ends in .ts, got ./b.js'),
    ]);
  });

  it('rejects an import that bypasses a package’s exports', () => {
    const inside = "import '@troupe/protocol/internal/a.ts'; import '@troupe/protocol/src/error.ts';";
    const codec = pack('codec', { 'index.ts': inside }, on('@troupe/protocol'));
    expect(check([PROTOCOL, codec])).toEqual([
      expect.stringContaining('@troupe/protocol/internal/a.ts is not an entry point of @troupe/protocol, which has .'),
      expect.stringContaining('@troupe/protocol/src/error.ts is not an entry point'),
    ]);
  });

  it('rejects a shipped module that imports test material', () => {
    const codec = pack('codec', { 'index.ts': "import './a.fixture.ts';", 'a.test.ts': "import './a.fixture.ts';" });
    expect(check([codec])).toEqual([expect.stringContaining('ships, and imports ./a.fixture.ts')]);
  });

  it.each(['protocol', 'codec', 'actors', 'broadcast'])('keeps node:* out of %s, except in tests', (id) => {
    const text = "import { readFileSync } from 'node:fs';";
    expect(check([pack(id, { 'a.ts': text, 'a.test.ts': text })])).toEqual([
      expect.stringMatching(`packages/${id}/src/a.ts:1  the .* layer .* may not import node:fs`),
    ]);
  });

  it.each(['process.hrtime()', 'crypto.randomUUID()', 'queueMicrotask(a)'])('keeps %s out of the kernel', (text) => {
    expect(check([pack('actors', { 'a.ts': text })])).toEqual([
      expect.stringContaining('the kernel layer gets all I/O from its host'),
    ]);
  });

  it.each(['Date.now()', 'Math.random()', 'performance.now()', 'setTimeout(a, 1)'])(
    'keeps %s out of cores and the kernel',
    (text) => {
      for (const id of ['protocol', 'codec', 'actors', 'broadcast']) {
        expect(check([pack(id, { 'a.ts': text, 'a.test.ts': text })])).toEqual([
          expect.stringMatching(/a\.ts:1 {2}the \w+ layer takes time and randomness from its host/),
        ]);
      }
      expect(check([pack('threads', { 'a.ts': text })])).toEqual([]);
    },
  );

  it('keeps the timers of node: off the kernel', () => {
    const text =
      "import { setTimeout as sleep } from 'node:timers/promises'; import { performance as p } from 'node:perf_hooks';";
    const found = check([pack('actors', { 'a.ts': text })]);
    expect(found.filter((problem) => problem.includes('takes time and randomness'))).toHaveLength(2);
  });

  it('lets a core use the host globals on its allowlist', () => {
    const text = 'const { Buffer: B } = globalThis;';
    expect(check([pack('codec', { 'a.ts': text })])).toEqual([]);
    expect(check([pack('protocol', { 'a.ts': text })])).toEqual([expect.stringContaining('may not use Buffer')]);
  });

  it('rejects async functions only in cores', () => {
    const text = 'export const a = async () => b();';
    for (const id of ['protocol', 'codec', 'broadcast'])
      expect(check([pack(id, { 'a.ts': text, 'a.test.ts': text })])).toEqual([
        expect.stringContaining('is synchronous and may not use async'),
      ]);
    expect(check([pack('actors', { 'a.ts': text })])).toEqual([]);
  });

  it('keeps the process and computed imports out of cores', () => {
    expect(check([pack('codec', { 'a.ts': 'process.exit();\nvoid import(name);' })])).toEqual([
      expect.stringContaining('may not use a computed import'),
      expect.stringContaining('may not use process'),
    ]);
  });

  it('lets a core import only the npm packages on its allowlist', () => {
    const dependencies = { dependencies: { msgpackr: '*' } };
    const text = "import 'msgpackr';";
    const architecture = { ...readArchitecture(), externals: { codec: ['msgpackr'] } };
    expect(check([pack('codec', { 'a.ts': text }, dependencies)], [], architecture)).toEqual([]);
    expect(check([pack('codec', { 'a.ts': text }, dependencies)])).toHaveLength(1);
    expect(check([pack('protocol', { 'a.ts': text }, dependencies)])).toEqual([
      expect.stringContaining('is a core and may not import msgpackr'),
    ]);
  });

  it('rejects undeclared imports, but lets tests use the root’s dev dependencies', () => {
    const threads = pack('threads', { 'a.ts': "import 'piscina';", 'a.test.ts': "import 'vitest'; import 'nact';" });
    expect(check([threads])).toEqual([
      expect.stringContaining('imports piscina, which its package.json does not declare'),
      expect.stringContaining('imports nact'),
    ]);
  });

  it('rejects references that differ from the dependencies', () => {
    const codec = pack('codec', { 'a.ts': "import '@troupe/protocol';" }, on('@troupe/protocol'), []);
    expect(check([PROTOCOL, codec])).toEqual([
      'packages/codec/tsconfig.json  expected references to its dependencies (protocol), got ()',
    ]);
  });

  it('rejects builtins without node:, and a package that imports itself', () => {
    const threads = pack('threads', { 'a.ts': "import 'fs'; import '@troupe/threads';" }, on('@troupe/threads'), []);
    expect(check([threads])).toEqual(expect.arrayContaining([expect.stringContaining('expected node:fs, got fs')]));
    expect(check([threads])).toEqual(expect.arrayContaining([expect.stringContaining('imports itself by name')]));
  });

  it('keeps examples, benchmarks and tests to public names', () => {
    const examples = member('examples', "import '../../packages/protocol/src/index.ts'; import '../b.ts';");
    const test = member('test', "import '@troupe/protocol/internal/a.ts'; import '@troupe/protocol';");
    expect(check([PROTOCOL], [examples, test])).toEqual([
      expect.stringContaining('leaves examples'),
      expect.stringContaining('is not an entry point of @troupe/protocol'),
    ]);
  });

  it('requires examples, benchmarks and tests to declare their imports, except builtins and root tools', () => {
    const text = "import 'node:fs'; import 'vitest'; import '@troupe/protocol'; import 'xstate/a'; void import(name);";
    expect(check([PROTOCOL], [member('benchmarks', text)])).toEqual([
      expect.stringContaining('imports xstate, which benchmarks/package.json does not declare'),
    ]);
  });
});

describe('the layers inside the actors package', () => {
  const problemsOf = (files: Record<string, string>) =>
    checkLayering({
      architecture: readArchitecture(),
      packages: [reach(pack('actors', files))],
      members: [],
      tools: [],
    }).map(({ problem }) => problem);

  it('let an extension import the kernel, and the API import an extension', () => {
    const files = {
      'kernel.ts': 'export class Kernel {}',
      'naming/names.ts': "export { Kernel } from '../kernel.ts';",
      'system/system.ts': "export { Kernel } from '../naming/names.ts';",
    };
    expect(problemsOf(files)).toEqual([]);
  });

  it.each([
    ['ask/asks.ts', 'kernel may not import naming'],
    ['stream/streams.ts', 'streams may not import naming'],
  ])('reject a type import of an extension from %s', (path, problem) => {
    const files = { 'naming/names.ts': 'export class A {}', [path]: "import type { A } from '../naming/names.ts';" };
    expect(problemsOf(files)).toEqual([expect.stringContaining(problem)]);
  });
});

describe('groups', () => {
  const inGroup = (group: string, one: Package): Package => {
    const sources = one.sources.map(({ path, text }) => ({ path: path.replace('/', `/${group}/`), text }));
    return { ...one, folder: `packages/${group}/${one.id}`, sources };
  };
  const user = pack('actors', { 'index.ts': "export { a } from '@troupe/protocol';" }, on('@troupe/protocol'));

  it.each([
    ['foundation', []],
    ['runtime', []],
    ['building-blocks', [expect.stringContaining('building-blocks comes after runtime')]],
    ['other', [expect.stringContaining('does not list the group other')]],
  ])('checks an import from runtime to %s', (group, findings) => {
    expect(check([inGroup(group, PROTOCOL), inGroup('runtime', user)])).toEqual(findings);
  });
});
