import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { afterEach, expect, test, vi } from 'vitest';
import { Copier } from '../copy/copier.ts';
import { Encoder } from '../encode/encoder.ts';
import { nodeInspector as inspector } from '../testing/node-inspector.fixture.ts';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;

afterEach(() => {
  vi.unstubAllGlobals();
});

function heldBytes(): number {
  // The most recently used objects survive the first collection.
  for (let times = 0; times < 3; times++) collect();
  return process.memoryUsage().heapUsed;
}

test.each([
  ['a copier', new Copier({ inspector })],
  ['an encoder', new Encoder({ inspector })],
])('%s does not retain the keys of dictionaries', (name, walker) => {
  const pass = (value: object) => (walker instanceof Copier ? walker.copy(value) : walker.encode(value));
  const passAll = () => {
    for (let n = 0; n < 1_000; n++) pass({ [`${name} ${n}`.padEnd(20_000)]: n });
    pass(Object.fromEntries(Array.from({ length: 50_000 }, (_, n) => [`${name} ${n}`, n])));
  };
  const before = heldBytes();
  passAll();
  expect(heldBytes() - before).toBeLessThan(5_000_000);
});

test('a copier generates code for a shape once, however many dictionaries it copies', () => {
  let generated = 0;
  const HostFunction = Function;
  vi.stubGlobal('Function', function count(...source: string[]) {
    generated++;
    return HostFunction(...source);
  });
  const copier = new Copier({ inspector });
  for (let n = 0; n < 30_000; n++) {
    copier.copy({ [`user ${n}`]: n });
    if (n % 10_000 < 20) copier.copy({ type: 'inc', id: 7, n });
  }
  expect(generated).toBe(1);
});
