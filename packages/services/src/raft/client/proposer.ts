/** Proposes commands within a session, so that each is applied once however often it is sent. */

import {
  type Proposal,
  plainCopy,
  plainSize,
  type RaftReply,
  type SessionCommand,
  type SessionResult,
} from '@troupe/raft';
import type { PendingCall } from '@troupe/replication';
import {
  BlockWriter,
  ClientSession,
  checkRequestOptions,
  type RequestOptions,
  refusedPart,
  sizeOfBlock,
} from '@troupe/replication';
import { raftError } from '../errors.ts';
import { type ReceivedResult, resultReceiver, type SentResult } from '../member-machine.ts';
import { Dispatcher, unsettled } from './dispatcher.ts';
import type { Members } from './members.ts';

/** What a command takes beside its data. @units bytes */
const ENVELOPE_BYTES = 64;
/** A block of so many takes no more: others wait for an entry that is on its way. @units bytes */
const SHARED_BYTES = 1 << 20;
/** Node takes a longer one for 1. @units milliseconds */
const INTERVAL_MAX = 2 ** 31 - 1;

export interface ProposerOptions {
  readonly commandBytesMax: number;
  /** How long a session may be silent. @units milliseconds */
  readonly sessionLifetime: number;
}

export class Proposer {
  private readonly options: ProposerOptions;
  private readonly blocks: BlockWriter;
  private readonly received = resultReceiver();
  /** Commands of the session. */
  private readonly commands: Dispatcher<ReceivedResult>;
  /** What opens, keeps and closes it. */
  private readonly acts: Dispatcher<SentResult>;
  private session: ClientSession | undefined;
  private isOpening = false;
  private isClosed = false;
  private keeper: NodeJS.Timeout | undefined;
  private wasActive = false;

  constructor(members: Members, options: ProposerOptions) {
    this.options = options;
    this.blocks = new BlockWriter('command', options.commandBytesMax);
    this.commands = new Dispatcher(members, {
      isReady: () => this.isOpen(),
      requestOf: (items) => {
        const commands = this.blocksOf(items);
        return {
          request: { kind: 'propose', commands },
          items: items.some(({ isSettled }) => isSettled) ? unsettled(items) : items,
        };
      },
      answersIn: (reply) => this.received(resultsOf(reply)),
      done: (item, result) => this.done(item, result),
      hasEffects: true,
    });
    this.acts = new Dispatcher(members, {
      isReady: () => true,
      requestOf: (items) => ({
        request: { kind: 'propose', commands: items.map(({ data, bytes }) => ({ data, bytes })) },
        items,
      }),
      answersIn: resultsOf,
      done: (item, result) => {
        if (result === undefined) return false;
        item.succeed(result);
        return true;
      },
      hasEffects: false,
    });
  }

  /** @throws (rejects) */
  propose(data: unknown, options?: RequestOptions): Promise<unknown> {
    const { commandBytesMax } = this.options;
    const bytes = (plainSize(data, commandBytesMax) ?? 0) + ENVELOPE_BYTES;
    if (bytes > commandBytesMax) return Promise.reject(this.tooLarge(bytes));
    // It is encoded when it is sent, and again with each attempt: what its owner does to it meanwhile is no part of it.
    const copied = plainCopy(data);
    if (copied === null) return Promise.reject(malformed(`got ${refusedPart(data)}`));
    try {
      if (options !== undefined) checkRequestOptions('a proposal', options);
    } catch (error) {
      return Promise.reject(error);
    }
    this.wasActive = true;
    return this.commands.call(copied.copy, bytes, options);
  }

  /** Best effort: a session that is not closed expires. */
  async close(error: unknown): Promise<void> {
    this.isClosed = true;
    clearInterval(this.keeper);
    this.commands.close(error);
    const { session } = this;
    if (session !== undefined)
      await this.act({ kind: 'close-session', session: session.id }, { timeout: 500 }).catch(() => {});
    this.acts.close(error);
  }

  private isOpen(): boolean {
    if (this.session !== undefined) return true;
    if (!this.isOpening && !this.isClosed) void this.open();
    return false;
  }

  private async open(): Promise<void> {
    this.isOpening = true;
    try {
      // Opened twice, the other one expires.
      const result = await this.act({ kind: 'open-session' }, {});
      if (result.kind === 'session-opened') this.session = new ClientSession(result.session);
    } catch {
      // Those who wait for it have their own time, and whoever comes next tries again.
    }
    this.isOpening = false;
    const interval = Math.min(this.options.sessionLifetime / 3, INTERVAL_MAX);
    if (!this.isClosed) this.keeper ??= setInterval(() => this.keep(), interval).unref();
    if (!this.commands.isIdle) this.commands.schedule();
  }

  private keep(): void {
    const { session, wasActive } = this;
    this.wasActive = false;
    if (session === undefined || wasActive) return;
    const { id, answeredBelow } = session;
    const command = { kind: 'keep-session', session: id, answeredBelow } as const;
    this.act(command, { timeout: this.options.sessionLifetime / 3 }).then(
      (result) => {
        if (result.kind === 'session-refused' && this.session === session) this.session = undefined;
      },
      () => {},
    );
  }

  private act(command: SessionCommand<unknown>, options: RequestOptions): Promise<SessionResult<unknown>> {
    return this.acts.call(command, ENVELOPE_BYTES, options) as Promise<SessionResult<unknown>>;
  }

  /** The commands in blocks of one session each: one, but where they are large, or a session has ended meanwhile. */
  private blocksOf(items: readonly PendingCall[]): Proposal[] {
    const { blocks } = this;
    const proposals: Proposal[] = [];
    let session: ClientSession | undefined;
    let answeredBelow = 0;
    const end = (): void => {
      if (!blocks.isEmpty) {
        const data = blocks.taken();
        proposals.push({ data, bytes: sizeOfBlock(data) });
      }
      session = undefined;
    };
    for (const item of items) {
      const its = this.numbered(item);
      for (let isLast = false; !isLast; ) {
        if (session !== its) {
          end();
          answeredBelow = its.answeredBelow;
          blocks.begin(its.id, answeredBelow);
          session = its;
        }
        isLast = this.put(item, item.sequence - answeredBelow);
        if (!isLast) end();
      }
    }
    end();
    return proposals;
  }

  /** Into the block that has been begun. False where it needs another; one that none can take is ended. */
  private put(item: PendingCall, number: number): boolean {
    const { blocks } = this;
    if (blocks.size >= SHARED_BYTES) return false;
    try {
      if (blocks.add(number, item.data)) return true;
    } catch (error) {
      item.fail(malformed(error instanceof Error ? error.message : String(error), error));
      return true;
    }
    if (!blocks.isEmpty) return false;
    item.fail(this.tooLarge());
    return true;
  }

  /** A number is given once, when it is first sent, and stays for as long as an attempt may have left a trace. */
  private numbered(item: PendingCall): ClientSession {
    if (item.session === undefined) {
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
    const reason = result?.kind === 'session-refused' ? result.reason : (result?.kind ?? 'no result');
    item.last = { reason };
    if (reason === 'too-many-unanswered') return false;
    if (reason === 'malformed-result') {
      item.fail(
        raftError(
          'TROUPE_RAFT_RESULT_MALFORMED',
          'Expected the machine to give a result that is plain data, got another (a promise, as an async apply gives; a function, a class instance, a Date, a cycle). The command was applied; do not repeat it.',
        ),
      );
      return true;
    }
    if (reason === 'session-expired' && !item.isUnsure) {
      if (this.session === item.session) this.session = undefined;
      item.session = undefined;
      return false;
    }
    item.fail(
      raftError(
        'TROUPE_RAFT_OUTCOME_UNKNOWN',
        `Expected the session to know whether the command was applied before, got '${reason}'. Read before you repeat it.`,
        { reason },
      ),
    );
    return true;
  }

  private tooLarge(bytes?: number): Error {
    const { commandBytesMax } = this.options;
    const got = bytes === undefined ? 'a larger one' : `one of at least ${bytes}`;
    return raftError(
      'TROUPE_RAFT_COMMAND_TOO_LARGE',
      `Expected a command of at most ${commandBytesMax} bytes, got ${got}. Split it, or raise commandBytesMax in defineRaft.`,
      { bytes, commandBytesMax },
    );
  }
}

function resultsOf(reply: RaftReply): readonly SentResult[] {
  if (reply.kind === 'committed') return reply.results as readonly SentResult[];
  throw new TypeError(`Expected 'committed', got '${reply.kind}'.`);
}

function malformed(why: string, cause?: unknown): Error {
  return raftError(
    'TROUPE_RAFT_COMMAND_MALFORMED',
    `Expected a command that is plain data: ${why}. Give data.`,
    {},
    cause,
  );
}
