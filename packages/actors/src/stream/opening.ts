/**
 * The request for a stream of a kind that is not declared as one: what its handler returns says whether it is.
 *
 * A function that is an async generator is seen to be one when it is defined. One that returns an async iterable, or was
 * compiled to a target before ES2018, is not: so whoever reads from it says with the ask that a stream is meant.
 */

import type { PendingAsk } from '../ask/pending-ask.ts';
import type { Question } from '../ask/question.ts';
import type { Cell } from '../cell.ts';
import type { Context } from '../context.ts';
import { actorError } from '../errors.ts';
import type { Kernel } from '../kernel.ts';
import type { Address } from '../nodes/wire.ts';
import type { ActorRef, AskOptions } from '../ref.ts';
import type { Producer } from './source.ts';

/** In the place of the chain of askers. */
interface OpensStream {
  readonly opens: readonly Address[];
}

export const opensStream = (extra: unknown): extra is OpensStream =>
  typeof extra === 'object' && extra !== null && Object.hasOwn(extra, 'opens');

/** The options of such an ask. */
export const OPENS: AskOptions = {};

export class Opening implements Question {
  private readonly kernel: Kernel;
  private readonly asked: Question;
  private readonly kind: number;
  private readonly cell: () => Cell | undefined;

  constructor(kernel: Kernel, asked: Question, kind: number, cell: () => Cell | undefined) {
    this.kernel = kernel;
    this.asked = asked;
    this.kind = kind;
    this.cell = cell;
  }

  get deadline(): number {
    return this.asked.deadline;
  }

  get settled(): boolean {
    return this.asked.settled;
  }

  get serving(): Context | undefined {
    return this.asked.serving;
  }

  set serving(ctx: Context | undefined) {
    this.asked.serving = ctx;
  }

  get local(): PendingAsk | undefined {
    return this.asked.local;
  }

  get chain(): readonly Address[] {
    return this.asked.chain;
  }

  get opener(): ActorRef | undefined {
    return this.asked.opener;
  }

  reply(value: unknown): void {
    const cell = this.cell();
    if (this.settled || cell?.ctx === undefined) {
      if (isAsyncIterable(value)) discard(this.kernel, value);
    } else if (isAsyncIterable(value))
      this.asked.reply(this.kernel.streams.open(cell, cell.ctx, this.asked, producerOf(value)));
    else this.fail(noStream(cell, this.kind, value));
  }

  fail(error: unknown): void {
    this.asked.fail(error);
  }

  fallDue(): void {
    this.asked.fallDue?.();
  }
}

/** What can't even be looked at, such as a proxy whose traps throw, is none. */
export function isAsyncIterable(value: unknown): value is AsyncIterable<unknown> {
  if (typeof value !== 'object' || value === null) return false;
  try {
    return typeof (value as Partial<AsyncIterable<unknown>>)[Symbol.asyncIterator] === 'function';
  } catch {
    return false;
  }
}

/** For who asked for an answer where there is a stream. It is closed before it has begun. */
export function streamAsked(cell: Cell, kind: number, stream: AsyncIterable<unknown>): Error {
  discard(cell.kernel, stream);
  const name = cell.type.interface.kinds[kind] ?? 'signal';
  return actorError(
    'TROUPE_UNKNOWN_HANDLER',
    `Expected an answer of '${name}' of ${cell}, got an async iterable, which is a stream: use ref.stream.${name}.`,
    { definition: cell.type.key, kind: name },
  );
}

function noStream(cell: Cell, kind: number, value: unknown): Error {
  const name = cell.type.interface.kinds[kind] ?? 'signal';
  return actorError(
    'TROUPE_UNKNOWN_HANDLER',
    `Expected '${name}' of ${cell} to return an async iterable, got ${value === null ? 'null' : typeof value}: it is no stream. Use ref.ask.${name} or ref.tell.${name}; a stream is best declared as \`async *${name}\`.`,
    { definition: cell.type.key, kind: name },
  );
}

/** A generator that is told to return before it has begun runs nothing, and so tells nobody; an iterable may hold something already. */
function producerOf(iterable: AsyncIterable<unknown>): Producer {
  let generator: AsyncGenerator<unknown> | undefined;
  return {
    next: () => (generator ??= generatorOf(iterable)).next(),
    return: () => generator?.return(undefined) ?? closeUnread(iterable),
  };
}

function discard(kernel: Kernel, iterable: AsyncIterable<unknown>): void {
  closeUnread(iterable).catch((error) => kernel.host.log.error({ err: error }, 'the end of a stream failed'));
}

async function closeUnread(iterable: AsyncIterable<unknown>): Promise<IteratorResult<unknown>> {
  // The iterator of a stream of Node's is such a generator itself.
  if ('pipe' in iterable && Symbol.asyncDispose in iterable) await (iterable as AsyncDisposable)[Symbol.asyncDispose]();
  else await iterable[Symbol.asyncIterator]().return?.();
  return { done: true, value: undefined };
}

/** Other iterables may lack `return`, or give what is no promise; V8's own generators do not. */
async function* generatorOf(iterable: AsyncIterable<unknown>): AsyncGenerator<unknown> {
  yield* iterable;
}
