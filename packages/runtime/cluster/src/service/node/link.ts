/** The connection from this node to one node of another process. It drives an association, and reports to the kernel. */

import { actorError, FrameType, plainError } from '@troupe/actors';
import { Backlog, ITEM, NEWS } from '@troupe/actors/host';
import * as core from '../../core/association.ts';
import { type Frame, FrameWriter, timeLeftAt } from '../wire/frames.ts';
import { Inbox, type InboxSetup } from './inbox.ts';

const MIB = 1024 * 1024;
/** Senders pause when this many bytes of tells and asks wait for credit. */
const DATA_QUEUED_MAX = MIB / 4;
/**
 * Beyond this many bytes, tells and asks wait in the backlog. Encoded frames cannot be reordered, so the peer must accept
 * them even if it has paused their target.
 */
const DATA_ENCODED_MAX = MIB;

/**
 * Returns the limit for queued control frames and replies, whose senders cannot pause. Streams end first, which leaves
 * space for replies.
 */
const controlQueuedMax = ({ type, kind }: Frame): number =>
  (type === FrameType.Control && kind === ITEM ? 192 : 256) * MIB;

export interface LinkSetup extends InboxSetup {
  readonly options: core.AssociationOptions;
  /** Sends a packet. `isHandshake` means that the peer may not know this node yet. */
  publish(link: Link, packet: core.Packet, isHandshake: boolean): void;
  /** Returns whether the process of a node sends heartbeats, so that the node may come up again. */
  isPeer(link: Link): boolean;
  /** Calls `link.flush` at the end of the turn. */
  flushSoon(link: Link): void;
}

export class Link implements core.AssociationEffects {
  /** The remote node's index and id. */
  readonly index: number;
  readonly id: string;
  readonly association: core.Association;
  readonly inbox: Inbox;
  readonly backlog: Backlog;
  /** The ticks for which the link has been down and its process has sent no heartbeats. */
  goneTicks = 0;
  /** Whether published payloads take this link, because the session has carried a tell or an ask. */
  isDirect = false;
  /** While it is set, tells and asks wait in the backlog. */
  private awaited: Promise<unknown> | undefined = undefined;
  private readonly setup: LinkSetup;
  /** The writers of the current session, created on first use. */
  private data: FrameWriter | undefined = undefined;
  private control: FrameWriter | undefined = undefined;
  private isFlushDue = false;
  /** The bytes of control frames and replies written since their queue was empty, without published payloads. */
  private limitedBytes = 0;
  /** The senders that wait for `DATA_QUEUED_MAX`. */
  private waiters: (() => void)[] = [];

  constructor(setup: LinkSetup, index: number, id: string, epoch: number) {
    this.setup = setup;
    this.index = index;
    this.id = id;
    this.association = core.createAssociation(setup.options, epoch);
    if (!setup.kernel.isUp(index)) this.association.status = 'down';
    this.backlog = new Backlog(setup.kernel, index, true, () => this.drain());
    this.inbox = new Inbox(setup, index, {
      grant: (bytes) => core.grant(this.association, bytes, this),
      failed: (error) => {
        setup.kernel.refusals.add('a frame', { from: setup.kernel.nodeName(index), err: error });
        this.reset(`it sent an invalid frame (${plainError(error).message})`);
      },
    });
  }

  hasRoom(target?: number): boolean {
    return this.association.session.dataBytes < DATA_QUEUED_MAX && this.backlog.hasRoom(target);
  }

  /** Whether the peer has acknowledged every frame. */
  get isFlushed(): boolean {
    return !this.isFlushDue && this.backlog.isQuiet && core.isFlushed(this.association);
  }

  /** Adds a frame to its lane's batch. The node must be up. @throws TROUPE_VALUE_REFUSED, TROUPE_NODE_BUSY */
  write(frame: Frame, deadline: number): void {
    const { session } = this.association;
    if (frame.type <= FrameType.Ask) {
      const writer = (this.data ??= this.newWriter('payload'));
      const isOpen = this.awaited === undefined && session.dataBytes < DATA_ENCODED_MAX;
      if (isOpen && this.backlog.hasRoom(frame.target)) writer.write(frame);
      else {
        writer.validate(frame);
        const { type, kind, target, sender, correlation, payload, extra } = frame;
        this.backlog.add(type as FrameType, kind, target, sender, correlation, deadline, payload, extra);
      }
    } else this.writeControl(frame);
    this.flushSoon();
  }

  /** Holds back the session's tells and asks until the promise has settled. */
  holdUntil(promise: Promise<unknown>): void {
    const release = (): void => {
      if (this.awaited !== promise) return;
      this.awaited = undefined;
      this.drain();
    };
    this.awaited = promise;
    promise.then(release, release);
  }

  /** Published payloads have no limit here and use up none, because their publishers are slowed down. */
  private writeControl(frame: Frame): void {
    const { controlBytes } = this.association.session;
    const writer = (this.control ??= this.newWriter('value'));
    if (controlBytes === 0 && writer.frames === 0) this.limitedBytes = 0;
    if (frame.type === FrameType.Control && frame.kind === NEWS) writer.write(frame);
    else if (Math.min(controlBytes, this.limitedBytes) >= controlQueuedMax(frame)) throw this.busy();
    else this.limitedBytes += writer.write(frame);
  }

  /** Sends the batches. Control goes first, because a tell may stop an actor that an earlier frame monitors. */
  flush(): void {
    this.isFlushDue = false;
    const { association, control, data } = this;
    if (control !== undefined && control.frames > 0) core.write(association, true, control.take(), 0, this);
    const messages = data?.frames ?? 0;
    if (data !== undefined && messages > 0) core.write(association, false, data.take(), messages, this);
  }

  onRoom(resume: () => void, target?: number): void {
    const retry = (): void => this.onRoom(resume, target);
    if (this.hasRoom(target)) resume();
    else if (this.backlog.hasRoom(target)) this.waiters.push(retry);
    else this.backlog.onRoom(retry, target);
  }

  receive(packet: core.Packet): void {
    this.endIncarnation(incarnationOf(packet.epoch) - 1);
    core.receive(this.association, packet, this);
    if (this.association.session.dataBytes >= DATA_QUEUED_MAX) return;
    if (!this.backlog.isEmpty) this.drain();
    if (this.waiters.length > 0) this.resume();
  }

  /** Ends the session if it is with this incarnation of the peer's thread, or with an earlier one. */
  endIncarnation(life: number): void {
    const { status, peerEpoch } = this.association;
    // Clients count a restart against the calls in flight, so its reason differs from that of a network fault.
    if (status === 'up' && incarnationOf(peerEpoch) <= life) this.end('its thread was restarted');
  }

  reset(reason: string): void {
    core.reset(this.association, reason, this);
  }

  /** Ends the session with a node whose process has ended. */
  end(reason: string): void {
    core.end(this.association, reason, this);
  }

  send(packet: core.Packet): void {
    this.setup.publish(this, packet, this.association.status !== 'up');
  }

  deliver(segment: core.Segment): void {
    this.inbox.add(segment);
  }

  up(): void {
    const { kernel } = this.setup;
    this.goneTicks = 0;
    this.inbox.beginSession();
    if (kernel.isUp(this.index)) return;
    kernel.host.log.info({ of: kernel.nodeName(this.index) }, 'a node of another process is up again');
    kernel.nodeUp(this.index);
  }

  down(reason: string, unacknowledged: number): void {
    const { kernel } = this.setup;
    const lost = unacknowledged + (this.data?.frames ?? 0);
    this.data = undefined;
    this.control = undefined;
    this.isDirect = false;
    this.awaited = undefined;
    this.inbox.endSession();
    if (lost > 0) kernel.deadLetters.count('lost-with-node', lost);
    const level = reason === LEFT && lost === 0 ? 'debug' : 'warn';
    kernel.host.log[level]({ of: kernel.nodeName(this.index), reason, lost }, 'a node of another process is down');
    kernel.nodeDown(this.index, reason, !this.setup.isPeer(this));
    this.backlog.giveBack();
    this.resume();
  }

  /** Moves frames from the backlog into batches. */
  private drain(): void {
    const { association } = this;
    if (association.status === 'down' || this.awaited !== undefined) return;
    const now = this.setup.kernel.host.clock.now();
    const writer = (this.data ??= this.newWriter('payload'));
    this.backlog.drain(({ type, kind, target, sender, correlation, deadline, payload, extra }) => {
      if (association.session.dataBytes >= DATA_ENCODED_MAX) return false;
      writer.write({ type, kind, target, sender, correlation, timeLeft: timeLeftAt(now, deadline), payload, extra });
      return true;
    });
    this.flushSoon();
  }

  private flushSoon(): void {
    if (this.isFlushDue) return;
    this.isFlushDue = true;
    this.setup.flushSoon(this);
  }

  private resume(): void {
    for (const resume of this.waiters.splice(0)) resume();
  }

  private newWriter(root: string): FrameWriter {
    return newWriter(this.setup, root, () => this.flush());
  }

  private busy(): Error {
    const node = this.setup.kernel.nodeName(this.index);
    return actorError('TROUPE_NODE_BUSY', `Node ${node} is not keeping up with its replies and signals. Send less.`, {
      node,
    });
  }
}

export function newWriter({ kernel, addresses }: LinkSetup, root: string, flush: () => void): FrameWriter {
  const unmove = (value: unknown): unknown => kernel.copy(value, root);
  return new FrameWriter({ inspector: kernel.host.inspector, references: addresses, root, unmove, flush });
}

/** The reason for which the nodes of a process are down after it has left in order. */
export const LEFT = 'its process left the cluster';

/** Each incarnation of a thread has this many epochs, so that it never repeats one of an earlier incarnation. */
export const EPOCHS_PER_LIFE: number = 2 ** 32;

const incarnationOf = (epoch: number): number => Math.floor(epoch / EPOCHS_PER_LIFE);
