/** Proposes commands within a client session, so that they are applied once and in order, however often they are resent. */

import { threshold } from '@troupe/protocol/internal';
import type { Cancel } from '@troupe/service-kit';
import { checkCaller, checkRequestOptions, type RequestOptions } from '@troupe/service-kit';
import type { SessionCommand, SessionResult } from '@troupe/state-machine';
import type { Measured } from '@troupe/state-machine/internal';
import { BlockWriter, sizeOfBlock } from '../block.ts';
import { type ReceivedResult, resultReceiver, type SentResult } from '../result-blocks.ts';
import { copyCall } from '../stored-values.ts';
import { ClientSession } from './client-session.ts';
import { Dispatcher } from './dispatcher.ts';
import { type PendingCall, unsettled } from './pending-call.ts';
import type { ReplicaGroup } from './replica-group.ts';
import type { Acknowledge } from './unknown-outcomes.ts';

/** The overhead of a command beyond its data. */
const ENVELOPE_BYTES = 64;
/** A block of this size takes no more commands, because other clients wait while a large entry is replicated. */
const SHARED_BYTES = threshold('replication.proposer.sharedBytes', 1 << 20, [64, 1_024]);
const CLOSE_MILLISECONDS = 500;

/** One log entry to append: a block of commands, or a command that opens, keeps or closes the session. */
export interface ProposedEntry {
  readonly data: unknown;
  readonly bytes: number;
}

/** How a protocol carries proposals. Its replicas must run `memberMachine`. */
export interface ProposalProtocol<Request, Reply> {
  /** The function whose settings hold `commandBytesMax`, for error messages. */
  readonly definedBy: string;
  requestOf(entries: readonly ProposedEntry[]): Request;
  /** Returns the result of each entry, in order. */
  resultsIn(reply: Reply): readonly SentResult[];
}

/** The limits of a `Proposer`. They must match those of the replicas. */
export interface ProposerOptions {
  readonly commandBytesMax: number;
  /** How long a session may be idle before it expires. @units milliseconds */
  readonly sessionLifetime: number;
  /** @internal Lets an idle session expire, so that no keep-alive wakes the group. The next command opens another. */
  readonly dropsIdleSession?: boolean;
}

/** @internal Opens a session on first use, keeps it alive, and proposes commands in it. */
export class Proposer<Request, Reply> {
  private readonly group: ReplicaGroup<Request, Reply>;
  private readonly protocol: ProposalProtocol<Request, Reply>;
  private readonly options: ProposerOptions;
  private readonly blocks: BlockWriter;
  private readonly commands: Dispatcher<Request, Reply, ReceivedResult>;
  /** Carries the commands that open, keep and close the session. */
  private readonly control: Dispatcher<Request, Reply, SentResult>;
  private session: ClientSession | undefined;
  private isOpening = false;
  private isClosed = false;
  private cancelKeepAlive: Cancel | undefined;
  private wasActive = false;

  constructor(
    group: ReplicaGroup<Request, Reply>,
    protocol: ProposalProtocol<Request, Reply>,
    options: ProposerOptions,
  ) {
    this.group = group;
    this.protocol = protocol;
    this.options = options;
    this.blocks = new BlockWriter('command', options.commandBytesMax);
    const receive = resultReceiver();
    this.commands = new Dispatcher(group, {
      isReady: () => this.ensureSession(),
      requestOf: (items) => ({
        request: protocol.requestOf(this.blocksOf(items)),
        items: items.some(({ isSettled }) => isSettled) ? unsettled(items) : items,
      }),
      answersIn: (reply) => receive(protocol.resultsIn(reply)),
      done: (item, result) => this.done(item, result),
      hasEffects: true,
      onUnknownOutcome: ({ session, sequence }) =>
        session && group.unknownOutcomes.add(session, sequence, this.acknowledge),
    });
    this.control = new Dispatcher(group, {
      isReady: () => true,
      requestOf: (items) => ({ request: protocol.requestOf(items.map(({ data, bytes }) => ({ data, bytes }))), items }),
      answersIn: (reply) => protocol.resultsIn(reply),
      done: (item, result) => {
        if (result === undefined) return false;
        item.succeed(result);
        return true;
      },
      hasEffects: false,
    });
  }

  /** Proposes a command and resolves with its result. */
  propose(command: unknown, options?: RequestOptions): Promise<unknown> {
    let resolve!: (result: unknown) => void;
    let reject!: (error: unknown) => void;
    // The optimizing compiler inlines this executor, so no closure is allocated.
    const promise = new Promise((onResult, onError) => {
      resolve = onResult;
      reject = onError;
    });
    this.submit(command, options, resolve, reject);
    return promise;
  }

  /** Like `propose`, with callbacks. `reject` is called synchronously if the command or the options are invalid. */
  submit(
    command: unknown,
    options: RequestOptions | undefined,
    resolve: (result: unknown) => void,
    reject: (error: unknown) => void,
  ): void {
    let copied: Measured | undefined;
    try {
      // The command is encoded later, once per attempt. Copy it so that the caller's later changes have no effect.
      copied = copyCall(command, 'command', this.options.commandBytesMax - ENVELOPE_BYTES);
    } catch (error) {
      return reject(this.malformed(error));
    }
    if (copied === undefined) return reject(this.tooLarge());
    try {
      if (options === undefined) checkCaller();
      else checkRequestOptions('a proposal', options);
    } catch (error) {
      return reject(error);
    }
    this.wasActive = true;
    this.commands.submit(copied.copy, copied.bytes + ENVELOPE_BYTES, options, resolve, reject);
  }

  /** Fails pending commands with `error`, tries to close the session, then calls `done`. A session left open expires. */
  close(error: unknown, done: () => void): void {
    this.isClosed = true;
    this.cancelKeepAlive?.();
    this.commands.close(error);
    const finish = (): void => {
      this.control.close(error);
      done();
    };
    if (this.session === undefined) finish();
    else this.sendControl({ kind: 'close-session', session: this.session.id }, { timeout: CLOSE_MILLISECONDS }, finish);
  }

  /** Returns whether a session is open. If not, starts to open one. */
  private ensureSession(): boolean {
    if (this.session !== undefined) return true;
    // Commands in flight may yet return from the expired session, and must be the first in the next one.
    if (this.isOpening || this.isClosed || this.commands.isSending) return false;
    this.isOpening = true;
    // If a retry opens two sessions, the unused one expires.
    this.sendControl({ kind: 'open-session' }, undefined, (result) => {
      // After a failure, waiting commands keep their own timeouts, and the next flush tries again.
      if (result?.kind === 'session-opened') this.session = new ClientSession(result.session);
      this.isOpening = false;
      if (!this.isClosed && this.cancelKeepAlive === undefined) this.scheduleKeepAlive();
      if (!this.commands.isIdle) this.commands.schedule();
    });
    return false;
  }

  private scheduleKeepAlive(): void {
    const interval = this.options.sessionLifetime / 3;
    this.cancelKeepAlive = this.group.scheduler.after(interval, () => {
      const { session, wasActive } = this;
      this.wasActive = false;
      if (!wasActive && this.mayDropSession()) {
        this.session = undefined;
        this.cancelKeepAlive = undefined;
        return;
      }
      this.scheduleKeepAlive();
      if (session !== undefined && !wasActive) this.acknowledge(session, () => {});
    });
  }

  /** Only its own session keeps a command with an unknown outcome from being applied after later commands. */
  private mayDropSession(): boolean {
    const { count, settled } = this.group.unknownOutcomes;
    return this.options.dropsIdleSession === true && this.commands.isIdle && settled === count;
  }

  /** Keeps a session alive, and lets the replicas drop its results and reject its ended commands. */
  private readonly acknowledge: Acknowledge = (session, done) => {
    const command = { kind: 'keep-session', session: session.id, answeredBelow: session.answeredBelow } as const;
    this.sendControl(command, { timeout: this.options.sessionLifetime / 3 }, (result) => {
      if (result?.kind === 'session-refused') this.onExpired(session);
      done(result !== undefined);
    });
  };

  private onExpired(session: ClientSession): void {
    session.isExpired = true;
    if (this.session === session) this.session = undefined;
  }

  /** Calls `done` with the result, or with undefined if the command failed. */
  private sendControl(
    command: SessionCommand<unknown>,
    options: RequestOptions | undefined,
    done: (result: SessionResult<unknown> | undefined) => void,
  ): void {
    this.control.submit(command, ENVELOPE_BYTES, options, done as (result: unknown) => void, () => done(undefined));
  }

  /** Encodes commands into blocks. There is more than one only if they are large, or do not follow each other in one session. */
  private blocksOf(items: readonly PendingCall[]): ProposedEntry[] {
    const { blocks } = this;
    const entries: ProposedEntry[] = [];
    let session: ClientSession | undefined;
    let answeredBelow = 0;
    let next = 0;
    const endBlock = (): void => {
      if (!blocks.isEmpty) {
        const data = blocks.taken();
        entries.push({ data, bytes: sizeOfBlock(data) });
      }
      session = undefined;
    };
    for (const item of items) {
      const itemSession = this.assignSequence(item);
      const { sequence } = item;
      if (sequence !== next && itemSession.awaitedBelow(sequence) > next) endBlock();
      next = sequence + 1;
      for (let isHandled = false; !isHandled;) {
        if (session !== itemSession) {
          endBlock();
          answeredBelow = itemSession.answeredBelow;
          blocks.begin(itemSession.id, answeredBelow, itemSession.awaitedBelow(sequence) - answeredBelow);
          session = itemSession;
        }
        isHandled = this.addToBlock(item, sequence - answeredBelow);
        if (!isHandled) endBlock();
      }
    }
    endBlock();
    return entries;
  }

  /** Returns false if the command needs a new block. Fails a command that fits in no block. */
  private addToBlock(item: PendingCall, number: number): boolean {
    const { blocks } = this;
    if (blocks.size >= SHARED_BYTES.value) return false;
    try {
      if (blocks.add(number, item.data)) return true;
    } catch (error) {
      item.fail(this.malformed(error));
      return true;
    }
    if (!blocks.isEmpty) return false;
    item.fail(this.tooLarge());
    return true;
  }

  /** A command gets its sequence number when it is first sent, and keeps it while any attempt may have been applied. */
  private assignSequence(item: PendingCall): ClientSession {
    if (item.session === undefined || (item.session.isExpired && !item.isUnsure)) {
      item.session = this.session as ClientSession;
      item.sequence = item.session.take();
    }
    return item.session;
  }

  private done(item: PendingCall, result: ReceivedResult | undefined): boolean {
    if (typeof result === 'number' || result?.kind === 'done') {
      item.succeed(typeof result === 'number' ? result : result.result);
      return true;
    }
    const { errors } = this.group;
    const reason = result?.kind === 'session-refused' ? result.reason : (result?.kind ?? 'no result');
    item.last = { reason };
    if (reason === 'too-many-unanswered') return false;
    if (reason === 'malformed-result') {
      const message =
        "The machine's apply returned a result that cannot be stored, such as a promise from an async apply, a function, a ref or an instance of an unregistered class. The command was applied: do not repeat it.";
      item.fail(errors.create('resultMalformed', message));
      return true;
    }
    if (reason === 'session-expired' && !item.isUnsure) {
      this.onExpired(item.session as ClientSession);
      item.session = undefined;
      return false;
    }
    const message = `The session cannot tell whether the command was already applied ('${reason}'). Read on this handle before you repeat it.`;
    item.fail(errors.create('outcomeUnknown', message, { reason }));
    return true;
  }

  private tooLarge(): Error {
    const { commandBytesMax } = this.options;
    return this.group.errors.create(
      'commandTooLarge',
      `The command exceeds the limit of ${commandBytesMax} bytes. Split it, or raise commandBytesMax in ${this.protocol.definedBy}.`,
      { commandBytesMax },
    );
  }

  private malformed(cause: unknown): Error {
    const message = `The command was not sent. ${cause instanceof Error ? cause.message : String(cause)}`;
    return this.group.errors.create('commandMalformed', message, {}, cause);
  }
}
