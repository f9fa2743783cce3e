import { difference } from '@troupe/test/difference';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { keepTextOutOfCode } from './code-generation.ts';
import { Copier } from './copy/copier.ts';
import { Decoder } from './decode/decoder.ts';
import { Encoder } from './encode/encoder.ts';
import { WALKS_BEFORE_CODE } from './encode/tree-code.ts';
import { nodeInspector } from './testing/node-inspector.fixture.ts';

const sources: string[] = [];
beforeAll(() => {
  keepTextOutOfCode();
  const construct = (target: FunctionConstructor, parts: string[]) => {
    const compiled = target(...parts);
    sources.push(parts.join());
    return compiled;
  };
  vi.stubGlobal('Function', new Proxy(Function, { construct }));
});
afterAll(() => vi.unstubAllGlobals());

test.each(['secretKey', '__proto__', '"]; secret(); //'])('generated code handles %s without containing it', (key) => {
  const flat = (n: number) => ({ [key]: n, secretTag: 'secretText' });
  const nested = (n: number) => ({ secretList: [flat(n), flat(-n)], [key]: flat(n) });
  const setup = { inspector: nodeInspector };
  const [encoder, decoder, copier] = [new Encoder(setup), new Decoder(), new Copier(setup)];
  sources.length = 0;
  for (const make of [flat, nested])
    for (let n = 0; n < 2 * WALKS_BEFORE_CODE; n++) {
      const frame = encoder.encode(make(n));
      expect(difference(decoder.decode(frame, 0, frame.length), make(n))).toBeUndefined();
      expect(difference(copier.copy(make(n)), make(n))).toBeUndefined();
    }
  // A writer, a copier, a decoder and a tree writer were compiled.
  for (const mark of ['write:', 'deepen:', 'KnownText', 'SeenObjects']) expect(sources.join()).toContain(mark);
  expect(sources.join()).not.toMatch(/secret|__proto__/);
});
