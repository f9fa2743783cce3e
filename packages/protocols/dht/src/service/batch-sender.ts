/** Sends a client's batches to members, with flow control, and stops sending to members that hang. */
import type { AskOptions } from '@troupe/actors';
import { isTroupeError, type NodeId } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import type { ClientHost } from '@troupe/service-kit';
import { bytesOf } from '../core/messages/call.ts';
import type { BatchOutcome, BatchRequest, DhtReply, DirectOutcome, DirectRequest } from '../index.ts';
import { type MemberRefs, retryWhileFull } from './member-refs.ts';

type Request = BatchRequest | DirectRequest;
type Done = (outcome: DirectOutcome) => void;

/** The requests of one kind to one member. They are sent in order. */
interface Window {
  /** The total cost of the requests in flight. */
  cost: number;
  readonly waiting: (readonly [Request, Done])[];
}

interface Channel {
  /** Batches have a window of their own, so that a backlog of them does not delay direct requests. */
  readonly batches: Window;
  readonly direct: Window;
  isHanging: boolean;
}

/** Further requests wait in the client, where no timeout runs. A burst of any size therefore succeeds. */
const WINDOW_COST = 512;
const COST_MAX = threshold('dht.batch-sender.window', WINDOW_COST, [1, 100]);
/** The cost of a direct request. The client itself limits their size. */
const DIRECT_COST = WINDOW_COST / 16;
const BATCH_COST_MIN = WINDOW_COST / 8;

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
    const channel = this.#channelOf(member);
    const window = request.kind === 'batch' ? channel.batches : channel.direct;
    window.waiting.push([request, done]);
    this.#sendWaiting(member, channel, window);
  }

  /** Whether a request to the member has timed out, and the member has not answered since. */
  isHanging(member: NodeId): boolean {
    return this.#channelOf(member).isHanging;
  }

  /** Records the failure of a request to a member. */
  failed(member: NodeId, error: unknown): void {
    const channel = this.#channelOf(member);
    if (indicatesHang(error) && !channel.isHanging) void this.#probeUntilResponsive(member, channel);
  }

  #channelOf(member: NodeId): Channel {
    let channel = this.#channels.get(member);
    if (channel === undefined) {
      channel = { batches: { cost: 0, waiting: [] }, direct: { cost: 0, waiting: [] }, isHanging: false };
      this.#channels.set(member, channel);
    }
    return channel;
  }

  #sendWaiting(member: NodeId, channel: Channel, window: Window): void {
    while (channel.isHanging || window.cost < COST_MAX.value) {
      const [request, done] = window.waiting.shift() ?? [];
      if (request === undefined || done === undefined) return;
      if (channel.isHanging) this.#host.soon(() => done('not-sent'));
      else this.#transmit(member, channel, window, request, done);
    }
  }

  #transmit(member: NodeId, channel: Channel, window: Window, request: Request, done: Done): void {
    const cost = costOf(request);
    window.cost += cost;
    const finish = (outcome: DhtReply | DirectOutcome): void => {
      window.cost -= cost;
      this.#sendWaiting(member, channel, window);
      done(outcome as DirectOutcome);
    };
    const fail = (error: unknown): void => {
      this.failed(member, error);
      finish(this.#members.failed(member, error) ? 'not-sent' : 'no-reply');
    };
    const send = () => this.#members.send(member, request, this.#options);
    this.#host.detached(send).then(finish, (error: unknown) => {
      if (!isTroupeError(error, 'TROUPE_MAILBOX_FULL')) fail(error);
      else retryWhileFull(this.#host, this.#options.timeout, send).then(finish, fail);
    });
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

/** An operation costs 1, and so does each KiB that it carries. */
function costOf(request: Request): number {
  if (request.kind !== 'batch') return DIRECT_COST;
  const cost = request.operations.reduce((sum, operation) => sum + 1 + (bytesOf({ operation }) >> 10), 0);
  return Math.max(cost, BATCH_COST_MIN);
}

function indicatesHang(error: unknown): boolean {
  return isTroupeError(error, 'TROUPE_ASK_TIMEOUT') || isTroupeError(error, 'TROUPE_MAILBOX_FULL');
}
