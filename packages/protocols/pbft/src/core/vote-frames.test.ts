import * as util from 'node:util';
import { Encoder, valueInspector } from '@troupe/codec';
import { expect, it } from 'vitest';
import { voteBody, voteFrame } from './vote-frames.ts';

it('sends a vote without the slab that it was cut from', () => {
  const frame = voteFrame(voteBody('group', 'r1', { kind: 'commit', view: 0, sequence: 1, digest: 'digest' }), 'mac');
  const target = Buffer.alloc(1 << 16);
  const length = new Encoder({ inspector: valueInspector(util) }).encodeInto(frame, target, 0, target.length);
  expect(length).toBeGreaterThan(frame.length);
  expect(length).toBeLessThan(frame.length + 32);
});
