/** The shared-memory data plane: rings between nodes, doorbells, and the loop that reads a node's rings. */
export { ASLEEP, createDoorbellMemory, Doorbell, VACANT } from './doorbell.ts';
export { FlushQueue } from './flush-queue.ts';
export { type FrameSink, FULL, HELD, LEAVE, SENT, TAKEN, type Verdict } from './frame.ts';
export {
  createRingMemory,
  frameExcluder,
  InFlight,
  RING_BYTES_DEFAULT,
  type RingMemory,
  readLedger,
  writeOff,
} from './memory.ts';
export { PortReceiver, PortSender } from './out-of-band.ts';
export { Pump } from './pump.ts';
export { RingReader } from './reader.ts';
export { RedeliveringReader } from './redelivering-reader.ts';
export { RingWriter } from './writer.ts';
