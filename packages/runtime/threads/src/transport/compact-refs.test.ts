import { defineActor, type Kernel } from '@troupe/actors';
import { nodeInspector } from '@troupe/actors/internal';
import { testSystem } from '@troupe/actors/testkit';
import { Decoder, Encoder } from '@troupe/codec';
import { expect, it } from 'vitest';
import { CompactRefs } from './compact-refs.ts';

const define = (name: string, handlers: number) =>
  defineActor(import.meta, name, {
    init: () => ({}),
    on: Object.fromEntries(Array.from({ length: handlers }, (_, index) => [`${name}Handler${index}`, () => {}])),
  });
const [Short, Long, Huge] = [define('Short', 1), define('Long', 20), define('Huge', 200)];
const MESSAGES = 12_000;

it('gives the fast path the same refs as the first message, whether named, stopped or of several definitions', async () => {
  await using system = testSystem();
  await using other = testSystem();
  const stopped = await system.spawn(Long);
  const usual = [await system.spawn(Short), await system.spawn(Short, undefined, { name: 'named' }), stopped];
  const references = new CompactRefs((stopped as unknown as { kernel: Kernel }).kernel);
  const [encoder, decoder] = [new Encoder({ inspector: nodeInspector(), references }), new Decoder({ references })];
  const bytes = new Uint8Array(1 << 16);
  const message = (replyTo: unknown) => ({ type: 'ask', replyTo });
  const received = (end: number) => (decoder.decode(bytes, 0, end) as { replyTo: unknown }).replyTo;
  const send = (ref: unknown) => received(encoder.encodeInto(message(ref), bytes, 0, bytes.length));
  const sendFast = (ref: unknown) => received(encoder.encodeUsual(message(ref), bytes, 0, bytes.length));
  send(stopped);
  await system.stop(stopped);

  const sent = Array.from({ length: MESSAGES }, (_, index) => usual[index % usual.length]);
  expect(sent.every((ref) => send(ref) === ref)).toBe(true);
  // The fast path is the first to export this actor.
  const fresh = await system.spawn(Long, undefined, { name: 'fresh' });
  for (const ref of [...usual, fresh]) expect(sendFast(ref)).toBe(ref);
  const foreign = await other.spawn(Short);
  expect(() => send(foreign)).toThrow(/replyTo.*a ref of another system/s);
  const huge = await system.spawn(Huge);
  for (const ref of [huge, ...usual]) expect(send(ref)).toBe(ref);
});
