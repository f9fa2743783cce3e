import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { GUARD_INSTANCES } from './generic-wrappers.ts';

/** A module that exports `g`, which calls its import `m.f`. */
const WASM = '0061736d01000000010401600000020701016d0166000003020100070501016700010a0601040010000b';

/** Calls JavaScript from WebAssembly 5,000 times in a new process. */
function run(before: string, instance = 'new WebAssembly.Instance(compiled, imports)') {
  const program = `
    import { cachedDataVersionTag, setFlagsFromString } from 'node:v8';
    const guard = () => (${GUARD_INSTANCES})(new Int32Array(new SharedArrayBuffer(4)));
    const tag = cachedDataVersionTag();
    ${before};
    const [compiled, imports] = [new WebAssembly.Module(Buffer.from('${WASM}', 'hex')), { m: { f() {} } }];
    const made = ${instance};
    for (let calls = 0; calls < 5000; calls++) made.exports.g();
    if (made instanceof WebAssembly.Instance && made.constructor === WebAssembly.Instance)
      console.log(cachedDataVersionTag() === tag ? 'same flags' : 'other flags');`;
  const flags = ['--trace-wasm-compilation-times', '--input-type=module'];
  const printed = execFileSync(process.execPath, flags, { input: program, encoding: 'utf8' });
  return { compilesWrapper: printed.includes('WasmToJS wrapper'), flags: /(\w+) flags/.exec(printed)?.[1] };
}

test('V8 compiles no wrapper in a guarded thread, and its flags are restored', () => {
  expect(run('')).toEqual({ compilesWrapper: true, flags: 'same' });
  expect(run('guard()')).toEqual({ compilesWrapper: false, flags: 'same' });
});

test('the flag stays set after an asynchronous instantiation, if other code had set it, and if WebAssembly is frozen', () => {
  const kept = { compilesWrapper: false, flags: 'other' };
  expect(run('guard()', 'await WebAssembly.instantiate(compiled, imports)')).toEqual(kept);
  expect(run("setFlagsFromString('--wasm-wrapper-tiering-budget=2000000000'); guard()")).toEqual(kept);
  expect(run('Object.freeze(WebAssembly); guard()')).toEqual(kept);
});
