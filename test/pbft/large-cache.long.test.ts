/** A large state with a cache of reads never blocks a replica's thread. The test needs a real clock, which passes while it computes. */
import { deriveKeys } from '@troupe/pbft/internal';
import { createSystem, registerClass } from 'troupe';
import * as pbft from 'troupe/pbft';
import { expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { sweep } from '../repetitions.ts';
import { replicas } from '../simulate.ts';

const keys = deriveKeys({ nodes: [...'abcd'] }, 'test');

const PAGES = 100;
/** The pages that have been encoded or decoded since the event loop last ran. */
const touched = new Set<number>();
function touch(id: number): number {
  touched.add(id);
  for (const end = performance.now() + 1; performance.now() < end;);
  return id;
}
class Page {
  readonly id: number;
  constructor(id: number) {
    this.id = id;
  }
}
registerClass('slow-checks/Page', Page, { encode: ({ id }) => touch(id), decode: (id) => new Page(touch(id)) });
const pages: pbft.MachineDefinition<{ pages: unknown[]; cache: Map<number, number> }, number, number, number, number> =
  {
    create: () => ({ pages: [], cache: new Map() }),
    apply: ({ pages }, count) =>
      pages.push(...Array.from({ length: count }, (_, id) => [new Page(id), new Uint8Array(70_000)])),
    query: ({ pages, cache }, key) => cache.getOrInsert(key, pages.length + key),
  };
const OFTEN = { pbft: { checkpointInterval: 8 } };
export const Pages = pbft.definePbft(import.meta, 'Pages', pages, OFTEN);
export const LaterPages = pbft.definePbft(import.meta, 'LaterPages', pbft.versioned(pages, { version: 2 }), OFTEN);

it.each(sweep([LaterPages, Pages]))(
  'never serializes a whole state in one step: $name',
  { timeout: 120_000 },
  async (machine) => {
    await using system = await createSystem({ nodes: 'inline', logLevel: 'fatal' });
    const storage = { directory: testDirectory(), create: true };
    const handle = await pbft.start(system, { machine, nodes: replicas([...'abcd'], 'main'), storage, keys });
    let touchedMax = 0;
    touched.clear();
    using _sampler = setInterval(() => {
      touchedMax = Math.max(touchedMax, touched.size);
      touched.clear();
    });
    const patient = { timeout: 60_000 };
    await handle.propose(PAGES, patient);
    // The second checkpoint is rebuilt from the first.
    for (let key = 0; key < 16; key++) {
      expect(await handle.read(key, patient)).toBe(PAGES + key);
      await handle.propose(0, patient);
    }
    expect(touchedMax).toBeGreaterThan(0);
    expect(touchedMax).toBeLessThan(PAGES);
  },
);
