/** Sends a client's batches to members, with flow control, and stops sending to members that hang. */
import type { AskOptions } from '@troupe/actors';
import { isTroupeError, type NodeId } from '@troupe/protocol';
import type { ClientHost } from '@troupe/service-kit';
import type { BatchOutcome, BatchRequest, DirectOutcome, DirectRequest } from '../index.ts';
import { type MemberRefs, retryWhileFull } from './member-refs.ts';

type Request = BatchRequest | DirectRequest;
type Done = (outcome: DirectOutcome) => void;

interface Channel {
  inFlight: number;
  readonly waiting: (readonly [Request, Done])[];
  isHanging: boolean;
}

/** Further batches wait in the client, where no timeout runs. A burst of any size therefore succeeds. */
const BATCHES_IN_FLIGHT_MAX = 8;

export class BatchSender {
  readonly #host: ClientHost;
  readonly #members: MemberRefs;
  readonly #options: { readonly timeout: number } & AskOptions;
  readonly #channels = new Map<NodeId, Channel>();

  constructor(host: ClientHost, members: MemberRefs, timeout: number) {
    this.#host = host;
    this.#members = members;
    this.#options = { timeout };
  }

  /** Calls `done` exactly once, and never synchronously. */
  send(member: NodeId, request: BatchRequest, done: (outcome: BatchOutcome) => void): void;
  send(member: NodeId, request: DirectRequest, done: Done): void;
  send(member: NodeId, request: Request, callback: (outcome: never) => void): void {
    const done = callback as Done;
    let channel = this.#channels.get(member);
    if (channel === undefined) this.#channels.set(member, (channel = { inFlight: 0, waiting: [], isHanging: false }));
    channel.waiting.push([request, done]);
    this.#sendWaiting(member, channel);
  }

  #sendWaiting(member: NodeId, channel: Channel): void {
    while (channel.isHanging || channel.inFlight < BATCHES_IN_FLIGHT_MAX) {
      const [request, done] = channel.waiting.shift() ?? [];
      if (request === undefined || done === undefined) return;
      if (channel.isHanging) this.#host.soon(() => done('not-sent'));
      else void this.#transmit(member, channel, request, done);
    }
  }

  async #transmit(member: NodeId, channel: Channel, request: Request, done: Done): Promise<void> {
    channel.inFlight++;
    let outcome: DirectOutcome;
    try {
      const send = () => this.#members.send(member, request, this.#options);
      outcome = (await retryWhileFull(this.#host, this.#options.timeout, send)) as DirectOutcome;
    } catch (error) {
      outcome = this.#members.failed(member, error) ? 'not-sent' : 'no-reply';
      if (indicatesHang(error) && !channel.isHanging) void this.#probeUntilResponsive(member, channel);
    }
    channel.inFlight--;
    this.#sendWaiting(member, channel);
    done(outcome);
  }

  /** Every write that is sent to a hanging member has an unknown outcome, so only probes are sent to it. */
  async #probeUntilResponsive(member: NodeId, channel: Channel): Promise<void> {
    channel.isHanging = true;
    const probe = () => this.#members.send(member, { kind: 'status' }, this.#options);
    while (channel.isHanging) {
      channel.isHanging = await retryWhileFull(this.#host, this.#options.timeout, probe).then(
        () => false,
        indicatesHang,
      );
    }
  }
}

function indicatesHang(error: unknown): boolean {
  return isTroupeError(error, 'TROUPE_ASK_TIMEOUT') || isTroupeError(error, 'TROUPE_MAILBOX_FULL');
}
