/** Runs the pure `PbftClient` on a host: frames travel as asks to the replicas' actors, and a timer drives retransmission. */

import type { NodeId, Ticks } from '@troupe/protocol';
import type { ClientHost } from '@troupe/service-kit';
import { type Cryptography, PbftClient, type PbftClientOptions, type PbftOutcome } from '../index.ts';
import { Alarm } from './alarm.ts';
import type { ReplicaRef } from './replica.ts';

/** A reply that takes longer is fetched from the replica's reply cache by a retransmission. */
const ASK = { timeout: 4_000 } as const;

export class Connection {
  /** Whether any replica has replied. Until then, the client sends no command. */
  hasReply = false;
  private readonly host: ClientHost;
  private readonly client: PbftClient;
  private readonly replicas: ReadonlyMap<NodeId, ReplicaRef>;
  private readonly alarm: Alarm;
  /** The replicas whose latest answer rejected this client's credentials. */
  private readonly rejecting = new Set<NodeId>();
  private readonly onRejected: (replicas: number) => void;
  private isClosed = false;

  /** @param onRejected receives the number of replicas that currently reject the client's credentials */
  constructor(
    host: ClientHost,
    replicas: ReadonlyMap<NodeId, ReplicaRef>,
    options: Omit<PbftClientOptions, 'instance'>,
    cryptography: Cryptography,
    onRejected: (replicas: number) => void,
  ) {
    this.host = host;
    this.replicas = replicas;
    this.onRejected = onRejected;
    const instance = Array.from({ length: 4 }, () => host.choose('pbft client', 2 ** 30).toString(36)).join('-');
    this.client = new PbftClient({ ...options, instance }, cryptography, (id, frame) => this.send(id, frame));
    this.alarm = new Alarm(host, () => {
      this.client.tick(this.now());
      this.schedule();
    });
  }

  /** Sends an operation. @returns a function that abandons it */
  request(isRead: boolean, operation: Uint8Array, done: (outcome: PbftOutcome) => void): () => void {
    const { client } = this;
    const id = isRead ? client.read(this.now(), operation, done) : client.submit(this.now(), operation, done);
    this.schedule();
    return () => void client.cancel(id);
  }

  close(): void {
    this.isClosed = true;
    this.alarm.cancel();
  }

  private send(id: NodeId, frame: Uint8Array): void {
    const replied = this.host.detached(() => this.replicas.get(id)?.ask.request({ kind: 'request', frame }, ASK));
    replied?.then(
      (reply) => {
        if (this.isClosed) return;
        if (reply.kind === 'reply') {
          this.hasReply = true;
          this.rejecting.delete(id);
          this.client.receive(this.now(), reply.frame);
          this.schedule();
        } else if (reply.kind === 'dropped' && (reply.reason === 'unauthenticated' || reply.reason === 'malformed')) {
          // A request in the other authentication mode is malformed.
          this.onRejected(this.rejecting.add(id).size);
        }
      },
      // A replica that is down or slow counts as a lost frame.
      () => {},
    );
  }

  private schedule(): void {
    if (!this.isClosed) this.alarm.ringBy(this.client.deadline ?? Number.POSITIVE_INFINITY);
  }

  private now(): Ticks {
    return this.host.now() as Ticks;
  }
}
