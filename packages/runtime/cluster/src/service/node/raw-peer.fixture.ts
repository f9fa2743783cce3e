/** A system on an in-memory bus, and a peer that sends it arbitrary frames. No server is needed. */

import util from 'node:util';
import { defineActor, FrameType, type Kernel, loggerOf, type Ref, type System } from '@troupe/actors';
import { keepTextOutOfCode, type ReferenceHook, valueInspector } from '@troupe/codec';
import type { Packet } from '../../core/association.ts';
import { encodeRecord } from '../broker/records.ts';
import { Directory } from '../main/directory.ts';
import { clusterSettings } from '../settings.ts';
import { type Frame, FrameReader, FrameWriter } from '../wire/frames.ts';
import { decodePacket, encodePacket } from '../wire/packet.ts';
import { allowedOf } from './allow-list.ts';
import { ClusterNode } from './cluster-node.ts';
import { createNodeTableMemory } from './node-table.ts';

/** The kinds are `echo` 0, `forward` 1 and `count` 2. */
export const Open = defineActor(import.meta, 'Open', {
  init: () => ({}),
  on: {
    echo: (_state, value: object) => value,
    forward(_state, to: Ref<{ touch(): void }>) {
      if (to?.node !== undefined) to.tell.touch();
    },
    async *count() {
      yield 1;
    },
  },
});

/** Not on the allow-list. */
export const Private = defineActor(import.meta, 'Private', {
  init: () => ({ touched: 0 }),
  on: { touch: (state) => void state.touched++, touched: (state) => state.touched },
});

/** A ref in its wire form. */
export class WireRef {
  readonly data: unknown[];

  constructor(data: unknown[]) {
    this.data = data;
  }
}

const references: ReferenceHook = {
  is: (value) => value instanceof WireRef,
  encode: (value) => (value as WireRef).data,
  decode: (data) => new WireRef(data as unknown[]),
};

const ID = `${'b'.repeat(16)}.0`;
export const PEER_NODE = `${ID}\nb\nmain`;
const NO_FRAME = { kind: 0, target: 0, sender: 0, correlation: 0, timeLeft: 0, payload: undefined, extra: undefined };

/** Encodes frames as a batch that depends on no earlier one. */
export function batchOf(...frames: readonly Partial<Frame>[]): Uint8Array {
  const inspector = valueInspector(util);
  const writer = new FrameWriter({ inspector, references, root: 'value', unmove: (value) => value, flush() {} });
  for (const frame of frames) writer.write({ type: FrameType.Control, ...NO_FRAME, ...frame });
  return writer.take();
}

/** @param createSystem Passed in, because only tests may import the facade. */
export async function startVictim(createSystem: (options: object) => Promise<System>) {
  keepTextOutOfCode();
  const errors: unknown[] = [];
  const logger = loggerOf(() => (fields) => void (errors.length < 100 && errors.push(fields['err'])));
  const peer = new RawPeer((packet) => node.receive(packet));
  const setup = {
    settings: clusterSettings(
      { name: 'shop', process: 'a', peerTimeout: 600_000 },
      { name: 'the bus', viewStore: 'the log' },
    ),
    self: { process: 'a', incarnation: 'a'.repeat(16), secret: 'secret' },
    table: createNodeTableMemory(),
    featureLevel: new Int32Array(1),
    segmentBytes: Int32Array.of(65_536),
    allowed: [allowedOf(Open)],
    topics: ['news'],
    peers: [ID.slice(0, 16)],
  };
  const node = new ClusterNode(setup, 1, { listen() {}, publish: (to, packet) => to === ID && peer.receive(packet) });
  const network = {
    over: node.over.bind(node),
    attach(kernel: Kernel) {
      node.attach(kernel);
      new Directory(kernel, node, new Set(setup.topics));
    },
    around: <Host>(host: Host) => host,
    workerSetup: () => ({ module: '', data: undefined }),
    join: async () => {},
    abort: async () => {},
  };
  const system = await createSystem({
    cluster: { connect: async () => network },
    logger,
    handleSigterm: false,
    supervision: { intensity: 1_000_000 },
  });
  const open = await system.spawn(Open, undefined, { offer: 'all' });
  const hidden = await system.spawn(Private, undefined, { offer: 'all' });
  peer.handshake('shop');
  const [openId, hiddenId] = [open, hidden].map((ref) => Number(`${ref}`.split('#')[1])) as [number, number];
  return { system, node, peer, errors, hidden, openId, hiddenId };
}

export class RawPeer {
  /** The frames that the system has sent. */
  readonly frames: Frame[] = [];
  /** The number of sessions that the system has begun or offered. */
  sessions = 0;
  private readonly deliver: (packet: Uint8Array) => void;
  private readonly from = Buffer.from(ID);
  private epoch = 1;
  private peerEpoch = 0;
  /** By whether their lane is the control lane. */
  private readonly readers = new Map<boolean, FrameReader>();
  private sent = 0;
  private received = 0;
  /** Whether to decode what the system sends. */
  isReading = true;

  constructor(deliver: (packet: Uint8Array) => void) {
    this.deliver = deliver;
  }

  handshake(cluster: string, epoch = 1): void {
    this.epoch = epoch;
    const packet: Packet = { epoch, peerEpoch: 0, ack: 0, credit: 0, sequence: 0, segment: undefined };
    this.deliver(encodePacket(this.from, packet, encodeRecord(cluster, { node: PEER_NODE })));
  }

  /** Returns the next packet of the session. */
  packetOf(isControl: boolean, bytes: Uint8Array, isLast = true): Uint8Array {
    const { epoch, peerEpoch, received: ack } = this;
    const packet = {
      epoch,
      peerEpoch,
      ack,
      credit: 2 ** 40,
      sequence: ++this.sent,
      segment: { isControl, isLast, bytes },
    };
    return encodePacket(this.from, packet, undefined);
  }

  /** Sends a frame, lets the system run, and returns what it has answered. */
  async send(frame: Partial<Frame>): Promise<Frame[]> {
    this.deliver(this.packetOf((frame.type ?? FrameType.Control) > FrameType.Ask, batchOf(frame)));
    await new Promise((resolve) => setImmediate(resolve));
    return this.frames.splice(0);
  }

  /** Returns the actors that the system lists for the key `all`. */
  async find(): Promise<[WireRef, ...WireRef[]]> {
    const [answer] = await this.send({ payload: { op: 'cluster-find', key: 'tall', request: 1 } });
    return ((answer as Frame).payload as { value: [WireRef] }).value;
  }

  receive(bytes: Uint8Array): void {
    const { epoch, sequence, segment } = decodePacket('shop', bytes).packet;
    if (epoch !== this.peerEpoch) {
      this.sessions++;
      this.peerEpoch = epoch;
      this.sent = 0;
      this.received = 0;
      this.readers.clear();
    }
    if (segment === undefined || sequence !== this.received + 1) return;
    this.received++;
    if (!this.isReading) return;
    const reader = this.readers.getOrInsertComputed(segment.isControl, () => new FrameReader(references));
    reader.add(segment.bytes, segment.isLast);
    while (reader.next()) this.frames.push({ ...reader.frame });
  }
}
