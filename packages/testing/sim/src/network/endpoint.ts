/** One end of a simulated TCP connection, as the operating system keeps it. */
import type { AddressInfo } from 'node:net';
import { constants } from 'node:os';
import type { NodeId } from '@troupe/protocol';
import type { Invoker, SimThread } from '../node/sim-thread.ts';
import { Arrival } from '../processes/client-call.ts';
import { InternalAct } from '../world/acts.ts';
import { RETRANSMIT_TICKS, type Wire } from './wire.ts';

/** A write arrives in pieces of at most this size. */
const PACKET_BYTES = 65_536;
/** A writer waits while its peer has more unread bytes than this. */
const WINDOW_BYTES = 16 * PACKET_BYTES;
const HTTP_START = /^(?:([A-Z]+ \S+) HTTP\/1\.[01]|HTTP\/1\.[01] (\d{3}[^\r]*))\r\n/;
const HTTP_START_BYTES = 2_048;
/** How long Linux repeats unanswered data, and how long Node.js has it repeat a keep-alive probe, in ticks. */
const DATA_TIMEOUT = 925_000;
const PROBE_TIMEOUT = 10_000;

type Failure = 'ECONNRESET' | 'ETIMEDOUT';

/** The socket that uses an endpoint. */
export interface EndpointOwner {
  readonly invoke: Invoker;
  onConnect(): void;
  /** Receives bytes, or null at the end. Returns `false` to apply backpressure until `Endpoint.resume`. */
  onData(bytes: Buffer | null): boolean;
  onReset(code: Failure): void;
  /** Returns the idle time before a keep-alive probe, if they are enabled. */
  keepAliveDelay(): number | undefined;
}

/** Creates an error like those of Node's system calls. */
export function systemError(syscall: string, code: keyof typeof constants.errno, target = ''): Error {
  return Object.assign(new Error(`${syscall} ${code} ${target}`.trim()), {
    errno: -constants.errno[code],
    code,
    syscall,
  });
}

/** Returns the method and path of a request, or the status of a response, if the bytes begin one. */
export function httpStartLine(bytes: Buffer): string | undefined {
  const [, request, status] = HTTP_START.exec(bytes.toString('latin1', 0, HTTP_START_BYTES)) ?? [];
  return request ?? status;
}

export class Endpoint {
  readonly thread: SimThread;
  readonly address: AddressInfo;
  /** The other end, for messages. */
  readonly target: string;
  owner: EndpointOwner | undefined = undefined;
  peer: Endpoint | undefined = undefined;
  isClosed = false;
  bytesRead = 0;
  bytesWritten = 0;
  /** Describes the packets that this end sends. The diagram leaves out those without a text. */
  describer: (bytes: Buffer) => string | undefined = (bytes) => this.describe(bytes);
  /** Observes the packets that arrive. */
  onPacket: ((bytes: Buffer) => void) | undefined = undefined;
  private readonly wire: Wire;
  /** The bytes that have arrived and wait for the next read. */
  private unread: Buffer[] | undefined = undefined;
  /** Set if this end vanished in a power loss: the time at which the peer stops retransmitting. */
  private halfOpenUntil: number | undefined = undefined;
  /** The written bytes that the peer's application has taken. */
  private bytesTaken = 0;
  private isConnected = false;
  private hasEnded = false;
  /** Whether the last start line was HTTP. The diagram then leaves out the bodies. */
  private isHttp = false;
  /** The write that waits for the connection, or for the peer to read. */
  private blocked: { readonly proceed: () => void; readonly done: (error?: Error) => void } | undefined = undefined;

  constructor(thread: SimThread, address: AddressInfo, target: string, wire: Wire) {
    this.thread = thread;
    this.address = address;
    this.target = target;
    this.wire = wire;
    thread.host.onCrash(() => this.onCrash());
  }

  /** Completes the handshake, on the server's side. */
  accept(client: Endpoint): void {
    this.peer = client;
    client.peer = this;
    this.isConnected = true;
    this.wire.send(() =>
      client.notify('connected', (owner) => {
        client.isConnected = true;
        client.unblock();
        owner.onConnect();
      }),
    );
  }

  /** Sends bytes, or null to end this direction. Only one write may be in progress. */
  write(bytes: Buffer | null, done: (error?: Error) => void): void {
    if (this.isClosed) return;
    this.thread.host.cluster.mustBeWithin(this.thread.host);
    if (!this.isConnected) {
      this.blocked = { proceed: () => this.write(bytes, done), done };
      return;
    }
    if (bytes === null) this.end();
    else for (let at = 0; at < bytes.length; at += PACKET_BYTES) this.send(bytes.subarray(at, at + PACKET_BYTES));
    if (this.bytesWritten - this.bytesTaken > WINDOW_BYTES) this.blocked = { proceed: done, done };
    else done();
  }

  /** Reports that the application has taken all received bytes. */
  resume(): void {
    const { peer } = this;
    if (peer === undefined) return;
    const wasFull = peer.bytesWritten - peer.bytesTaken > WINDOW_BYTES;
    peer.bytesTaken = this.bytesRead;
    if (wasFull && peer.bytesWritten - peer.bytesTaken <= WINDOW_BYTES)
      this.wire.send(() => peer.notify('drain', () => peer.unblock()));
  }

  /** Closes this end. As in TCP, the peer gets a reset if some of its bytes were not read. */
  close(isReset = false): void {
    if (this.isClosed) return;
    this.isClosed = true;
    const { peer, blocked } = this;
    if (blocked !== undefined && this.thread.host.isAlive)
      process.nextTick(blocked.done, systemError('write', 'ECONNRESET'));
    if (peer === undefined) return;
    if (isReset || peer.bytesWritten > peer.bytesTaken) this.wire.send(() => peer.reset());
    else this.end();
  }

  /** Fails this end, because the connection was refused or reset. */
  reset(code: Failure = 'ECONNRESET'): void {
    this.notify('reset', (owner) => {
      this.thread.host.world.tracer?.tell(`connection to ${this.target} ${this.isConnected ? 'reset' : 'refused'}`);
      owner.onReset(code);
    });
  }

  /** Injects a reset: the packets in flight are lost, and both ends fail. */
  break(): void {
    for (const end of [this, this.peer]) {
      end?.wire.cut();
      end?.reset();
    }
  }

  private send(bytes: Buffer): void {
    const peer = this.peer as Endpoint;
    const { tracer } = this.thread.host.world;
    const text = tracer && this.describer(bytes);
    const id = text === undefined ? undefined : tracer?.send(peer.thread.host.label as NodeId, text, 'sent');
    this.bytesWritten += bytes.length;
    const split = this.wire.network.faults.drawSplit(bytes.length);
    const arrive = (): void => {
      if (peer.halfOpenUntil !== undefined) return peer.resetAfterBoot(DATA_TIMEOUT);
      if (peer.isClosed) return peer.wire.send(() => this.reset());
      peer.onPacket?.(bytes);
      if (split > 0) {
        peer.receive('partial data', bytes.subarray(0, split)).text = `the first ${split} of ${bytes.length} bytes`;
        peer.unread = undefined;
      }
      const event = peer.receive('data', bytes.subarray(split));
      if (text !== undefined) Object.assign(event, { text, received: id });
    };
    this.wire.sendUnreliably(arrive, () => this.break());
  }

  /** Schedules a read. The bytes may join an earlier read that is still waiting. */
  private receive(kind: string, bytes: Buffer): Arrival {
    const { faults } = this.wire.network;
    if (this.unread !== undefined && faults.movesBoundaries) {
      faults.count('writes joined');
      this.unread.push(bytes);
      return this.notify(kind, () => {});
    }
    const parts = (this.unread = [bytes]);
    return this.notify(kind, (owner) => {
      if (this.unread === parts) this.unread = undefined;
      const read = parts.length === 1 ? bytes : Buffer.concat(parts);
      this.bytesRead += read.length;
      if (owner.onData(read)) this.resume();
    });
  }

  /** The scenario is not under test, so only another process is left with a half-open connection. */
  private onCrash(): void {
    const { peer, thread, wire } = this;
    const isAtRisk =
      !this.isClosed && peer?.isClosed === false && ![undefined, thread.process].includes(peer.thread.process);
    if (!isAtRisk || thread.process?.hasLostPower !== true || !wire.network.faults.drawHalfOpen()) return this.close();
    this.isClosed = true;
    this.halfOpenUntil = Number.POSITIVE_INFINITY;
    thread.host.world.tracer?.tell(`the connection of ${peer.thread.machine} stays half open`);
    if (peer.blocked !== undefined || peer.hasEnded) this.resetAfterBoot(DATA_TIMEOUT);
    // The peer may enable keep-alive when the packets in flight complete its handshake.
    wire.send(() =>
      this.after(1, () => {
        const delay = peer.owner?.keepAliveDelay();
        if (delay !== undefined) this.after(delay, () => this.resetAfterBoot(PROBE_TIMEOUT));
      }),
    );
  }

  /** Handles a packet for a half-open connection. The peer repeats it until this machine is back, or it times out. */
  private resetAfterBoot(timeout: number): void {
    const { peer, thread } = this;
    const { world } = thread.host;
    const isRepeating = Number.isFinite(this.halfOpenUntil);
    this.halfOpenUntil = Math.min(this.halfOpenUntil as number, world.now + timeout);
    const repeat = (): void => {
      if (thread.process?.hasSuccessor === true) this.wire.send(() => peer?.reset());
      else if (world.now >= (this.halfOpenUntil as number)) peer?.reset('ETIMEDOUT');
      else if (peer?.isClosed === false) this.after(RETRANSMIT_TICKS, repeat);
    };
    if (!isRepeating) repeat();
  }

  private after(ticks: number, action: () => void): void {
    const { world } = this.thread.host;
    world.at(world.now + ticks, new InternalAct('packet', undefined, action));
  }

  private end(): void {
    const arrive = (): void => {
      if (this.peer?.halfOpenUntil === undefined) this.peer?.notify('end', (owner) => owner.onData(null));
      else this.peer.resetAfterBoot(DATA_TIMEOUT);
    };
    if (!this.hasEnded) this.wire.send(arrive);
    this.hasEnded = true;
  }

  private unblock(): void {
    const { blocked } = this;
    this.blocked = undefined;
    blocked?.proceed();
  }

  /** Calls the socket in an event of its thread, which waits while the thread is paused. */
  private notify(kind: string, call: (owner: EndpointOwner) => void): Arrival {
    const { host } = this.thread;
    const event = new Arrival(host, `${kind} from ${this.peer?.thread.host.label ?? this.target}`, () => {
      const { owner } = this;
      if (!this.isClosed) owner?.invoke(() => call(owner));
    });
    event.text = kind;
    if (!this.isClosed) host.world.at(host.world.now, event);
    return event;
  }

  private describe(bytes: Buffer): string | undefined {
    const start = httpStartLine(bytes);
    if (start === undefined) return this.isHttp ? undefined : `${bytes.length} bytes`;
    this.isHttp = (this.peer as Endpoint).isHttp = !start.startsWith('101');
    return start;
  }
}
