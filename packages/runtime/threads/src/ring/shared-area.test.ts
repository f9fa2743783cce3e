import util from 'node:util';
import { MessageChannel } from 'node:worker_threads';
import { Decoder, Encoder, valueInspector } from '@troupe/codec';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { LEAVE, SENT, TAKEN } from './frame.ts';
import { createRingMemory, sharedAreaBytes } from './memory.ts';
import { PortReceiver, PortSender } from './out-of-band.ts';
import { RingReader } from './reader.ts';
import { RecordingSink, sleepingBell } from './ring.fixture.ts';
import { RingWriter } from './writer.ts';

const RING_BYTES = 1_024;
const AREA_BYTES = sharedAreaBytes(RING_BYTES);

const length = fc.oneof(fc.nat(200), { weight: 6, arbitrary: fc.nat(AREA_BYTES / 4) }, fc.nat(2 * AREA_BYTES));
const event = fc.oneof(
  { weight: 3, arbitrary: fc.record({ length, form: fc.constantFrom('text', 'wide', 'numbers', 'bytes', 'invalid') }) },
  fc.record({ drain: fc.integer({ min: 1, max: 4 }), leaves: fc.boolean() }),
);

function payloadOf(id: number, form: string, bytes: number): unknown {
  if (form === 'numbers') return { id, numbers: Array.from({ length: bytes >> 3 }, (_, index) => id + index / 2) };
  if (form === 'bytes') return { id, bytes: new Uint8Array(3 * bytes).fill(id) };
  const text = `${id}${form === 'wide' ? 'я' : 'a'}`.repeat(bytes >> 2);
  return form === 'invalid' ? { text, method: () => id } : { id, text };
}

test('frames of any size arrive unchanged and in order, however far the reader is behind', async () => {
  await fc.assert(
    fc.property(fc.array(event, { minLength: 30, maxLength: 60 }), (events) => {
      const { port1, port2 } = new MessageChannel();
      const { bell } = sleepingBell();
      const memory = createRingMemory(RING_BYTES);
      const encoder = new Encoder({ inspector: valueInspector(util) });
      const writer = new RingWriter(memory, encoder, { doorbell: bell, outOfBand: new PortSender(port1) });
      const reader = new RingReader(memory, new Decoder(), {
        writerDoorbell: bell,
        outOfBand: new PortReceiver(port2),
      });
      const sink = new RecordingSink();
      const drain = (frames: number, leaves: boolean): void => {
        sink.verdict = () => (leaves ? LEAVE : TAKEN);
        writer.flush();
        reader.resume();
        reader.drain(frames, sink);
      };
      const sent: unknown[] = [];
      for (const [id, step] of events.entries()) {
        if ('drain' in step) drain(step.drain, step.leaves);
        else {
          const payload = payloadOf(id, step.form, step.length);
          try {
            if (writer.write(1, 0, 1, 0, 0, 0, payload, undefined) === SENT) sent.push(payload);
          } catch (error) {
            expect([step.form, (error as { code: string }).code]).toEqual(['invalid', 'TROUPE_VALUE_REFUSED']);
          }
        }
      }
      drain(events.length, false);
      port1.close();
      expect(sink.refusals).toEqual([]);
      expect(util.isDeepStrictEqual(sink.payloads, sent)).toBe(true);
    }),
  );
});
