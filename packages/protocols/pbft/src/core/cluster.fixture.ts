/** A group of replicas that a test drives by hand: it decides which frames arrive, and when time passes. */
import { CoreDriver, clonePlain, type NodeId, type Ticks } from '@troupe/protocol';
import { makeBatch, parseRequest } from './batch.ts';
import { PbftClient, type PbftClientOptions, type PbftOutcome } from './client.ts';
import type { PbftDurable, PbftRecord } from './durable.ts';
import { decode, encodeFrame, seal, serialize } from './frames.ts';
import { isSigned, type Message, type MessageKind, type MessageOf } from './messages.ts';
import type { PbftOptions } from './options.ts';
import { pbftWith } from './pbft.ts';
import { RULES, type Rules } from './rules.ts';
import type { Pbft, PbftIndication, PbftOperation, PbftReply, PbftStatus, ReplicaRequest } from './shape.ts';
import type { PbftState } from './state.ts';
import { counterMachine, decodeNumber, encodeNumber, standInCryptography } from './testing/index.ts';

export const GROUP = 'test';
export const PERIOD = 10;

/** Replicas are identified by their position. */
export interface Sent {
  readonly from: number;
  readonly to: number;
  readonly message: Message;
  readonly frame: Uint8Array;
}

export interface Node {
  driver: CoreDriver<Pbft>;
  isUp: boolean;
  /** While true, writes fail. */
  isDiskFull: boolean;
  /** While true, the machine gives no snapshot. */
  isShortOfMemory?: boolean;
  ticket: number;
  readonly records: PbftRecord[];
  readonly executed: PbftOperation[];
  readonly indications: PbftIndication[];
  verifications: number;
}

export type ClusterOptions = Partial<PbftOptions> & {
  readonly size?: number;
  readonly rules?: Partial<Rules>;
  /** Pads the machine's snapshots by this many bytes, and leaves the checkpoint interval at its default. */
  readonly stateBytes?: number;
};

const NO_SNAPSHOT = { kind: 'snapshot', data: new Uint8Array(), failure: 'lacks the memory' } as const;

export const nameOf = (position: number): NodeId => `r${position}` as NodeId;

export class Cluster {
  now = 0 as Ticks;
  readonly names: NodeId[];
  readonly nodes: Node[];
  /** Every frame that a replica has sent. */
  readonly sent: Sent[] = [];
  /** Frames for which this returns false are lost. */
  delivers: (sent: Sent) => boolean = () => true;
  /** The replicas that clients reach. */
  reaches: (position: number) => boolean = () => true;
  /** If set, it collects the functions that complete the machines' snapshots. */
  slowSnapshots: (() => void)[] | undefined;
  readonly #options: ClusterOptions;
  readonly #work: (() => void)[] = [];
  readonly #waiters: ((reply: PbftReply) => void)[] = [];
  readonly #clients: PbftClient[] = [];

  constructor(options: ClusterOptions = {}) {
    this.#options = options;
    this.names = Array.from({ length: options.size ?? 4 }, (_, i) => nameOf(i));
    this.nodes = this.names.map(
      () => ({ records: [], executed: [], indications: [], verifications: 0, isDiskFull: false }) as unknown as Node,
    );
    for (const i of this.names.keys()) this.restart(i);
    this.settle();
  }

  node(position: number): Node {
    return this.nodes[position] as Node;
  }

  state(position: number): PbftState {
    return this.node(position).driver.state;
  }

  /** One field of every replica's status. */
  each<K extends keyof PbftStatus>(field: K): PbftStatus[K][] {
    return this.names.map((_, i) => (this.ask(i, { kind: 'status' })[0] as { status: PbftStatus }).status[field]);
  }

  sentOf<K extends MessageKind>(kind: K, from?: number): MessageOf<K>[] {
    const matching = this.sent.filter((sent) => sent.message.kind === kind && (from ?? sent.from) === sent.from);
    return matching.map(({ message }) => message as unknown as MessageOf<K>);
  }

  /** Starts a replica from its records. */
  restart(position: number, overrides: Partial<PbftOptions> = {}): void {
    const node = this.node(position);
    const isRestart = node.driver !== undefined;
    const { size: _size, rules, stateBytes = 0, ...given } = this.#options;
    const keys = standInCryptography(nameOf(position));
    const verify: typeof keys.verify = (...args) => ++node.verifications > 0 && keys.verify(...args);
    const core = pbftWith(() => ({ ...keys, verify }), { ...RULES, ...rules });
    const machine = paddedCounter(stateBytes);
    const later = (work: () => void): void => void this.#work.push(() => node.isUp && node.driver === driver && work());
    const options = {
      group: GROUP,
      self: nameOf(position),
      nodes: this.names,
      clients: ['alice', 'bob'],
      ...(stateBytes === 0 && { checkpointInterval: 4 }),
    };
    const timing = { retransmitTicks: PERIOD as Ticks, viewChangeTicks: (4 * PERIOD) as Ticks };
    const driver: CoreDriver<Pbft> = new CoreDriver(
      core,
      { ...options, ...timing, ...given, ...overrides },
      {
        choose: () => 0,
        send: (to, frame) => this.#send(position, this.names.indexOf(to), frame),
        setTimer: (ticket) => Object.assign(node, { ticket }),
        cancelTimer: () => {},
        persist: (sequence, record) =>
          later(() => {
            if (node.isDiskFull) return driver.persistFailed(this.now, sequence, 'full');
            node.records.push(clonePlain(record));
            driver.persisted(this.now, sequence);
          }),
        apply: (command, token) => {
          if (command.kind === 'execute') node.executed.push(...command.operations);
          const result = command.kind === 'snapshot' && node.isShortOfMemory ? NO_SNAPSHOT : machine(command);
          const complete = () => later(() => driver.applied(this.now, token as Pbft['Token'], result));
          if (command.kind === 'snapshot' && this.slowSnapshots) this.slowSnapshots.push(complete);
          else complete();
        },
        reply: (id, reply) => this.#waiters[id as number]?.(reply),
        indicate: (indication) => node.indications.push(indication),
        request: () => {},
      },
      clonePlain(node.records).reduce<PbftDurable | undefined>(
        (durable, record) => core.fold?.(durable, record),
        undefined,
      ),
    );
    Object.assign(node, { driver, isUp: true });
    driver.start(this.now, isRestart);
  }

  /** Runs until no frame, write or machine command is outstanding. */
  settle(): void {
    for (let work = this.#work.shift(); work !== undefined; work = this.#work.shift()) work();
  }

  /** Lets retransmission periods pass. */
  tick(periods = 1): void {
    for (let left = periods; left > 0; left--) {
      this.now = (this.now + PERIOD) as Ticks;
      for (const { isUp, driver, ticket } of this.nodes) if (isUp) driver.timeout(this.now, ticket);
      for (const client of this.#clients) client.tick(this.now);
      this.settle();
    }
  }

  /** Makes a request. The returned array receives the reply when there is one. */
  ask(position: number, request: ReplicaRequest): PbftReply[] {
    const replies: PbftReply[] = [];
    this.node(position).driver.request(
      this.now,
      (this.#waiters.push((reply) => replies.push(reply)) - 1) as never,
      request as never,
    );
    return replies;
  }

  /** Gives a request frame to the listed replicas, and returns the replies so far. */
  submit(frame: Uint8Array, positions: readonly number[] = [...this.names.keys()]): PbftReply[] {
    const replies = positions.map((position) => this.ask(position, { kind: 'request', frame }));
    this.settle();
    return replies.flat();
  }

  /** Delivers a frame, or a message authenticated with the keys of `from`. */
  inject(from: number, to: number, message: Message | Uint8Array): void {
    this.node(to).driver.message(
      this.now,
      nameOf(from),
      message instanceof Uint8Array ? message : sealed(from, to, message),
    );
    this.settle();
  }

  /** Opens a client whose calls return an array that receives the count, or the outcome if it is not a result. */
  client(options: Partial<PbftClientOptions> = {}) {
    const { authentication = 'signed' } = this.#options;
    const all = {
      group: GROUP,
      nodes: this.names,
      authentication,
      client: 'alice',
      instance: `i${this.#clients.length}`,
      ...options,
    };
    const send = (replica: NodeId, frame: Uint8Array): void => {
      const position = this.names.indexOf(replica);
      const id =
        this.#waiters.push(
          (reply) => reply.kind === 'reply' && this.#work.push(() => client.receive(this.now, reply.frame)),
        ) - 1;
      const node = this.node(position);
      if (node.isUp && this.reaches(position))
        this.#work.push(() => node.driver.request(this.now, id as never, { kind: 'request', frame }));
    };
    const timing = { retransmitTicks: (2 * PERIOD) as Ticks, readTicks: PERIOD as Ticks };
    const client = new PbftClient({ ...timing, ...all }, standInCryptography(all.client), send);
    this.#clients.push(client);
    const call = (method: 'submit' | 'read', values: readonly number[]): (number | string)[] => {
      const results: (number | string)[] = [];
      const done = (outcome: PbftOutcome) =>
        results.push(outcome.kind === 'result' ? decodeNumber(outcome.result) : outcome.kind);
      for (const value of values) client[method](this.now, encodeNumber(value), done);
      this.settle();
      return results;
    };
    return { client, write: (...values: number[]) => call('submit', values), read: () => call('read', [0]) };
  }

  /** Builds a PRE-PREPARE frame signed by the primary of `view`. */
  prePrepare(
    sequence: number,
    frames: readonly Uint8Array[],
    time = 0,
    view = 0,
  ): { digest: string; frame: Uint8Array } {
    const primary = nameOf(view % this.names.length);
    const keys = standInCryptography(primary);
    const requests = frames.flatMap((frame) => parseRequest(frame, this.state(0).settings, keys) ?? []);
    const { digest, bytes } = makeBatch(time, requests, keys);
    const body = serialize(GROUP, primary, { kind: 'pre-prepare', view, sequence, digest });
    return { digest, frame: encodeFrame(body, [keys.sign(keys.digest(body))], bytes) };
  }

  #send(from: number, to: number, frame: Uint8Array): void {
    const sent = { from, to, frame, message: decode(frame, GROUP)?.message as Message };
    this.sent.push(sent);
    this.#work.push(() => {
      const { isUp, driver } = this.node(to);
      if (isUp && this.delivers(sent)) driver.message(this.now, nameOf(from), frame);
    });
  }
}

function paddedCounter(padding: number): ReturnType<typeof counterMachine> {
  const counter = counterMachine();
  return (command) => {
    const result = counter(command.kind === 'restore' ? { ...command, data: command.data.subarray(padding) } : command);
    if (result.kind !== 'snapshot') return result;
    const data = new Uint8Array(padding + result.data.length);
    data.set(result.data, padding);
    return { ...result, data };
  };
}

export function sealed(from: number, to: number, message: Message): Uint8Array {
  return seal(
    standInCryptography(nameOf(from)),
    GROUP,
    nameOf(from),
    message,
    isSigned(message.kind) ? undefined : nameOf(to),
  );
}

/**
 * Builds a write with timestamp 0, unless `fields` specifies otherwise.
 *
 * @param validAt for a group of four with MACs, the replicas whose MAC is correct. Without it, the request is signed.
 */
export function requestFrame(
  fields: Partial<MessageOf<'request'>> = {},
  validAt?: readonly number[],
  client = 'bob',
): Uint8Array {
  const keys = standInCryptography(client);
  const defaults = {
    instance: 'raw',
    epoch: 0,
    timestamp: 0,
    acknowledged: 0,
    mode: 'write',
    operation: encodeNumber(1),
  } as const;
  const body = serialize(GROUP, client, { kind: 'request', ...defaults, ...fields });
  const digest = keys.digest(body);
  const macs = [0, 1, 2, 3].map((i) => (validAt?.includes(i) ? keys.mac(nameOf(i), digest) : 'wrong'));
  return encodeFrame(body, validAt === undefined ? [keys.sign(digest)] : macs);
}
