import { afterEach, expect, it, vi } from 'vitest';
import { Cluster } from '../cluster.fixture.ts';
import { RULES } from '../state/rules.ts';

afterEach(() => void vi.restoreAllMocks());

it('a strict write that counts hints among its W acknowledgements trips an assertion', () => {
  vi.spyOn(RULES, 'countsFallbacks').mockReturnValue(true);
  const cluster = new Cluster({ settings: { sloppy: false, w: 3 } });
  const [first, second] = cluster.replicasOf('a').owners;
  cluster.isolate(second!);
  expect(() => cluster.one(first!, { kind: 'put', key: 'a', value: '1' })).toThrow('W acknowledgements');
});
