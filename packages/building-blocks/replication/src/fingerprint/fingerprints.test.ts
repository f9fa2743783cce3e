import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, describe, expect, it } from 'vitest';
import { type Fingerprints, fingerprintsOf, isEdited } from './fingerprints.ts';
import { depthKey } from './module-hashes.ts';

/** The first file defines `Bank`. A text that starts with `->` is a link. */
type Files = Readonly<Record<string, string>>;

const root = realpathSync(mkdtempSync(join(tmpdir(), 'troupe-fingerprints-')));
afterAll(() => rmSync(root, { recursive: true }));

const IMPORTS = `import { registerClass } from 'troupe';
import { defineProtocol, defineReplicated, protocol, replicated } from 'troupe/compose';
import { defineRaft, keyValue, versioned } from 'troupe/raft';\n`;
const DEPOSIT = ['on', 'deposit'];

function load(source: Files | string, sameAs?: string[], folder = mkdtempSync(join(root, 'build-'))): Fingerprints {
  const files = Object.entries(typeof source === 'string' ? { 'bank.ts': source } : source);
  for (const [name, text] of files) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    if (text.startsWith('->')) symlinkSync(join(folder, text.slice(2)), join(folder, name), 'junction');
    else writeFileSync(join(folder, name), text);
  }
  return fingerprintsOf({ url: pathToFileURL(join(folder, files[0]?.[0] as string)).href }, 'Bank', sameAs);
}

const define = (table: string, before = ''): string =>
  `${IMPORTS}${before}\nexport const Bank = defineReplicated(import.meta, 'Bank', ${table}, 'raft');`;
const table = (on: string, more = ''): string => `replicated({ init: () => ({ total: 0 }), on: ${on}, ${more} })`;
const bank = (fee: string, before = ''): string =>
  define(table(`{ deposit: (state, cents) => (state.total += cents - ${fee}) }`), before);
const machine = (value: string, before = ''): string =>
  `${IMPORTS}${before}\nexport const Bank = defineRaft(import.meta, 'Bank', ${value});`;

/** `§` marks what an edit changes, and `¤` what an unrelated change does. */
function build(source: Files | string, edit: number, unrelated: number): Fingerprints {
  const fill = (text: string): string => text.replaceAll('§', `${edit}`).replaceAll('¤', `${unrelated}`);
  if (typeof source === 'string') return load(fill(source));
  return load(Object.fromEntries(Object.entries(source).map(([name, text]) => [name, fill(text)])));
}

const FEES = 'export const fee = §; export const other = ¤;';
const PROGRAMS: Record<string, readonly [source: Files | string, path?: string[]]> = {
  'the handler': [
    define(table('{ deposit(state¤) { /* ¤ */ state¤.total += §; }, other: () => ¤ }', 'reads: { a: () => ¤ }')),
  ],
  'a constant': [bank('fee¤', 'const fee¤: Cents¤ = § as Cents¤, other = ¤; type Cents¤ = number;')],
  'a property of the settings': [bank('settings.fee', 'const settings = Object.freeze({ fee: §, banner: ¤ });')],
  'a destructured setting': [bank('fee', 'const settings = { a: { fee: §, b: ¤ } }; const { a: { fee } } = settings;')],
  'a function that a function calls': [
    bank('a(3)', 'const a = (n) => n ? a(n - 1) : b(); function b() { return §; } b(¤);'),
  ],
  'a shadowed name': [bank('[0].map((fee) => fee + §)[0]', 'const fee = ¤;')],
  'a default value': [bank('fee()', 'const fee = (cents = §) => cents;')],
  'an enum': [bank('Fee.Low', 'enum Fee { Low = § } enum Other { Low = ¤ }')],
  'a namespace': [bank('Fee.low', 'namespace Fee { export const low = §; }')],
  'a parameter property': [bank('new Fee(1).a1', 'class Fee { constructor(private a§: Cents¤) {} }')],
  'a regular expression': [bank("/§/.test('1')")],
  'a filled map': [
    bank("rates.get('de')", "const rates = new Map(); for (const key of ['de']) rates.set(key, §); rates.get(¤);"),
  ],
  'an assigned property': [bank('rates.de', 'const rates = {}; rates.de = §; rates.fr = ¤;')],
  'a property that is assigned through another name': [
    bank('all.rates.de', 'const all = { rates: {} }; const { rates } = all; rates.de = §; rates.fr = ¤;'),
  ],
  'a condition of an assignment': [bank('fee', 'let fee = 0; if (§ > 1) fee = 5;')],
  'an object that a function fills': [
    bank('rates.de', 'const rates = {}; const fill = (into, n) => Object.assign(into, { de: n }); fill(rates, §);'),
  ],
  'a global': [bank('FEE', 'globalThis.FEE = §; globalThis.OTHER = ¤;')],
  'a value that a function sets': [
    {
      'bank.ts': bank(
        'fee',
        "import { configure, fee, unused } from './fees.ts'; configure(§); const later = () => configure(¤);",
      ),
      'fees.ts':
        'export let fee = 0; export function configure(cents) { fee = cents; } export function unused() { fee = ¤; }',
    },
  ],
  'a value that an imported module sets': [
    {
      'bank.ts': bank('config.fee', "import './setup.ts'; import { config } from './fees.ts';"),
      'setup.ts': "import * as fees from './fees.ts'; function setUp() { fees.configure({ fee: § }); } setUp();",
      'fees.ts': 'export const config = {}; export const configure = (given) => void Object.assign(config, given);',
    },
  ],
  'a value that a method sets': [
    bank('fees.low', 'class Fees { configure(low) { this.low = low; } } const fees = new Fees(); fees.configure(§);'),
  ],
  'a value that a closure keeps': [
    bank(
      'fees.get()',
      'function create() { let fee = 0; return { get: () => fee, configure(n) { fee = n; } }; } const fees = create(); fees.configure(§);',
    ),
  ],
  'an import': [{ 'bank.ts': bank('cents2', "import { fee as cents2 } from './fees.js';"), 'fees.ts': FEES }],
  'a re-export': [
    {
      'bank.ts': bank('all.fees.low', "import * as all from './lib';"),
      'lib/index.ts': "export * from './a.ts'; export * from './index.ts';",
      'lib/a.ts': "export * as fees from './b.ts';",
      'lib/b.ts': "export { fee as low, other } from '../fees.ts';",
      'fees.ts': FEES,
    },
  ],
  'a default export': [
    {
      'bank.ts': bank('fee()', "import fee from './fees.ts';"),
      'fees.ts': 'export default function fee¤() { return §; }',
    },
  ],
  'a JSON module': [
    {
      'bank.ts': bank('fees.low', "import fees from './fees.json' with { type: 'json' };"),
      'fees.json': '{ "low": §, "high": ¤ }',
    },
  ],
  'a tsconfig alias': [
    {
      'src/bank.ts': bank('fee', "import { fee } from '@/fees';"),
      'src/fees.ts': FEES,
      'tsconfig.json': '{ "extends": "./base.json" /* shared */ }',
      'base.json': '{ "compilerOptions": { "paths": { "@/*": ["./src/*"] } } }',
    },
  ],
  'a subpath import': [
    {
      'bank.ts': bank('fee', "import { fee } from '#fees';"),
      'fees.ts': FEES,
      'package.json': '{ "imports": { "#fees": "./fees.ts" } }',
    },
  ],
  'a package of the workspace, but not an installed one': [
    {
      'bank.ts': bank('fee - other', "import { fee } from '@shop/fees'; import { other } from 'installed';"),
      'fees/package.json': '{ "exports": { "import": "./fees.ts" } }',
      'fees/fees.ts': FEES,
      'node_modules/@shop/fees': '->fees',
      'node_modules/installed/package.json': '{}',
      'node_modules/installed/index.js': FEES,
    },
  ],
  'await import()': [{ 'bank.ts': bank('fee', "const { fee } = await import('./fees.ts');"), 'fees.ts': FEES }],
  'import().then()': [
    {
      'bank.ts': bank('fee', "const fee = await import('./fees.ts').then((all) => all.fee);"),
      'fees.ts': 'export const fee = §;',
    },
  ],
  'an imported CommonJS module': [
    {
      'bank.ts': bank('fees.low', "import fees from './fees.cjs';"),
      'fees.cjs': 'module.exports = { low: §, high: ¤ };',
    },
  ],
  'a program in CommonJS': [
    {
      'bank.cjs': `const compose = require('troupe/compose'); const { fee } = require('./fees');
        exports.Bank = (0, compose.defineReplicated)({ url }, 'Bank', compose.${table('{ deposit: () => fee() }')}, 'raft');`,
      'fees.js':
        'exports.low = exports.high¤ = void 0; exports.low = §; exports.high¤ = ¤; exports.fee = () => exports.low;',
    },
  ],
  'an argument of a factory': [
    define(
      'bankWith({ fee: §, banner: ¤ })',
      `function bankWith({ fee, banner }) { return ${table('{ deposit: () => fee, other: () => banner }')}; } bankWith({ fee: ¤ });`,
    ),
  ],
  'generated handlers': [
    define(table("Object.fromEntries(['deposit'].map((name) => [name, () => §]))", 'reads: { a: () => ¤ }')),
  ],
  'a wrapped handler': [
    define(table('{ deposit: logged(() => §), other: logged(() => ¤) }'), "import { logged } from 'logger';"),
  ],
  'a table in another file': [
    {
      'bank.ts': define('table', "import { table } from './table.ts';"),
      'table.ts': `${IMPORTS}export const table = ${table('{ deposit: () => §, other: () => ¤ }')};`,
    },
  ],
  'a definition that a helper makes': [
    {
      'bank.ts': `import { define } from './define.ts'; define(import.meta, 'Bank', { deposit: () => § }); define(import.meta, 'Other', { deposit: () => ¤ });`,
      'define.ts': `${IMPORTS}export const define = (meta, name, on) => defineReplicated(meta, name, ${table('on')}, 'raft');`,
    },
  ],
  'a definition with a computed name': [bank('§').replace("'Bank'", 'process.env.NAME')],
  'a method of a registered class': [
    bank(
      'state.book.fee()',
      `class Base { fee() { return §; } } class Book extends Base {} class Pen { write() { return ¤; } }
      registerClass('Book', Book); registerClass('Pen', Pen);`,
    ),
  ],
  init: [define('replicated({ init: () => ({ total: § }), on: { deposit: () => ¤ } })'), ['init']],
  'an inherited handler': [
    define(
      'replicated({ ...old.definition, on: { ...old.definition.on, other: () => ¤ } })',
      `const old = ${table('{ deposit: () => § }')};`,
    ),
  ],
  'the previous table': [
    define(table('{ deposit: () => ¤ }', `version: 2, previous: ${table('{ deposit: () => § }')}`)),
    ['previous', ...DEPOSIT],
  ],
  'the migrate of a table': [define(table('{ deposit: () => ¤ }', 'version: 2, migrate: () => §')), ['migrate']],
  'a write of a protocol': [
    `${IMPORTS}defineProtocol(import.meta, 'Bank', protocol({ writes: { enter: () => § }, on: { enter: () => ¤ } }));`,
    ['writes', 'enter'],
  ],
  'a part of a protocol': [
    `${IMPORTS}defineProtocol(import.meta, 'Bank', protocol({ uses: { log: ${table('{ deposit: () => § }')} }, on: { deposit: () => ¤ } }));`,
    ['uses', 'log', ...DEPOSIT],
  ],
  'a machine': [machine('{ create: () => 0, apply: () => §, query: () => ¤ }'), ['apply']],
  'the class of a machine’s state': [
    machine('{ create: () => new Till(), apply: (till) => till.add() }', 'class Till { add() { return §; } }'),
    ['apply'],
  ],
  'a method that a machine calls': [machine('{ apply() { return this.fee(); }, fee: () => § }'), ['apply']],
  'a machine that is an instance': [machine('new Till(§)', 'class Till {}'), ['apply']],
  'a machine from a package’s factory': [
    machine('fromReducer({ reduce: () => § })', "import { fromReducer } from 'reducers';"),
    ['apply'],
  ],
  'a machine around the key-value store': [machine('{ ...keyValue({ storeBytesMax: ¤ }), apply: () => § }'), ['apply']],
  'the previous machine': [
    machine('versioned({ apply: () => ¤ }, { version: 2, previous: { apply: () => § } })'),
    ['previous', 'apply'],
  ],
  'the migrate of a machine': [machine('versioned({ apply: () => ¤ }, { version: 2, migrate: () => § })'), ['migrate']],
};

describe('fingerprints', () => {
  it.each(Object.entries(PROGRAMS))(
    'show an edit of %s, and ignore unrelated changes',
    (_name, [source, path = DEPOSIT]) => {
      const first = build(source, 1, 1).at(path);
      expect(isEdited(first, build(source, 2, 1).at(path))).toBe(true);
      expect(build(source, 1, 2).at(path)).toBe(first);
    },
  );

  it.each([
    ['a - b', 'b - a'],
    ['a - b', 'a + b'],
    ['1', "'1'"],
    ['a.x', 'a?.x'],
    ['a[b]', 'a.b'],
    ['a++', '++a'],
    ['[a, , b]', '[a, b]'],
    ['({ a })', '({ b: a })'],
    ['rates.de', 'rates.fr'],
    ['Math.floor(a)', 'Math.ceil(a)'],
    ['{ for (a; ; ); }', '{ for (; a; ); }'],
  ])('tell %s from %s', (one, other) => {
    const [first, second] = [one, other].map((body) =>
      load(define(table(`{ deposit: (a, b) => ${body} }`), 'const rates = loadRates();')).at(DEPOSIT),
    );
    expect(isEdited(first, second)).toBe(true);
  });

  it('stay when a table becomes the previous version, moves to another file, or is compiled', () => {
    const old = table('{ deposit(state: State, cents: number): void { state!.total += fee<number>(cents); } }');
    const fee = 'function fee<T>(cents: T): T; function fee(cents: number) { return cents / 10; }';
    const first = load(define(old, fee)).at(DEPOSIT);
    const next = load({
      'bank.ts': define(table('{}', 'version: 2, previous: old'), "import { old } from './old.ts';"),
      'old.ts': `${IMPORTS}export const old = ${old}; ${fee}`,
    });
    const compiled = define(table('{"deposit"(e,t){e.total+=n(t)}}'), 'function n(e){return e/1e1}');
    expect([next.at(['previous', ...DEPOSIT]), load({ 'bank.js': compiled }).at(DEPOSIT)]).toEqual([first, first]);
  });

  const V1 = table('{ deposit: () => 1 }');
  it.each([
    [
      'a copy with an assigned handler',
      'const on = { deposit: () => 1 };',
      table('on'),
      'const next = { ...on }; next.deposit = () => 2;',
      table('next', 'previous: v1'),
    ],
    ['a condition', '', V1, '', `process.env.NEXT ? ${table('{ deposit: () => 2 }', 'previous: v1')} : v1`],
    [
      'a factory',
      `const make = (fee, previous) => ${table('{ deposit: () => fee }', '...(previous && { previous })')};`,
      'make(1)',
      '',
      'make(2, v1)',
    ],
  ])('stay when %s adds a version', (_name, shared, old, added, next) => {
    const before = `${shared} const v1 = ${old};`;
    const first = load(define('v1', before)).at([depthKey(0), ...DEPOSIT]);
    expect(first).not.toBe(0);
    expect(load(define(next, before + added)).at([depthKey(1), 'previous', ...DEPOSIT])).toBe(first);
  });

  it('are those of the versions that a flag has selected', () => {
    const before = `const v1 = ${V1}, v2 = ${table('{ deposit: () => 2 }', 'previous: v1')}, v3 = ${table('{ deposit: () => 3 }', 'previous: v2')};`;
    const [first, second, third] = ['v1', 'v2', 'v3'].map((name) => load(define(name, before)).at(DEPOSIT));
    const flagged = load(define('process.env.C ? v3 : process.env.B ? v2 : v1', before));
    const at = (depth: number, ...previous: string[]) => flagged.at([depthKey(depth), ...previous, ...DEPOSIT]);
    expect([at(0), at(1, 'previous'), at(1), at(2, 'previous'), at(2)]).toEqual([first, first, second, second, third]);
  });

  it('keep their value until the number of the algorithm changes', () => {
    const all = Object.values(PROGRAMS).map(([source, path = DEPOSIT]) => build(source, 1, 1).at(path));
    expect(all.reduce((sum, each) => sum + each)).toMatchInlineSnapshot(`91932923336092`);
  });

  it('describe the files as they were when the definition loaded', () => {
    const folder = mkdtempSync(join(root, 'build-'));
    const files = (fee: number): Files => ({
      'bank.ts': bank('fee', "import { fee } from './fees.ts';"),
      'fees.ts': `export const fee = ${fee};`,
    });
    const [old, edited] = [load(files(1), [], folder), load(files(2), [], folder)];
    expect([old.at(DEPOSIT), edited.at(DEPOSIT)]).toEqual([load(files(1)).at(DEPOSIT), load(files(2)).at(DEPOSIT)]);
  });

  it('are unknown for code that is not in the program’s files', () => {
    const unknown = [
      load(machine('keyValue({ storeBytesMax: 1 })')).at(['apply']),
      load(bank('1')).at(['migrate']),
      load(bank('1')).at(['on', 'missing']),
      load({ 'node_modules/bank/bank.js': bank('1') }).at(DEPOSIT),
      load(`${bank('1')} )`).at(DEPOSIT),
      load(`${IMPORTS}export const define = (core) => defineReplicated(import.meta, 'Bank', core, 'raft');`).at(
        DEPOSIT,
      ),
      ...['troupe:bank', 'bank', pathToFileURL(join(root, 'missing.ts')).href].map((url) =>
        fingerprintsOf({ url }, 'Bank').at(DEPOSIT),
      ),
    ];
    expect(new Set(unknown)).toEqual(new Set([0]));
  });

  it('show no edit beside an unknown fingerprint, or one of another algorithm', () => {
    const known = load(bank('1')).at(DEPOSIT);
    expect([0, undefined, known, known + 2 ** 44].map((other) => isEdited(known, other))).toEqual(Array(4).fill(false));
  });

  it('end on cycles', () => {
    const cycles =
      'let list = { next: null }; list = list.next.next; const a = b.x, b = a.y, c = c(), d = () => d().d;';
    expect(load(bank('list.next.fee + a.z + c.z + d().z', `${cycles} const e = d();`)).at(DEPOSIT)).not.toBe(0);
  });
});

describe('sameAs', () => {
  it('gives edited code the old fingerprint, until the next edit', () => {
    const old = load(bank('1')).at(DEPOSIT);
    const entry = load(bank('2')).sameAsEntry(DEPOSIT, old);
    expect(load(bank('2'), [entry]).at(DEPOSIT)).toBe(old);
    const again = load(bank('3'), [entry]);
    expect(isEdited(again.at(DEPOSIT), old)).toBe(true);
    expect(load(bank('3'), [entry, again.sameAsEntry(DEPOSIT, old)]).at(DEPOSIT)).toBe(old);
  });

  it.each([['abc=def'], [['abc']], [[1]], [null]])('rejects %j', (sameAs) => {
    expect(() => load(bank('1'), sameAs as never)).toThrow(expect.objectContaining({ code: 'TROUPE_OPTION_INVALID' }));
  });
});
