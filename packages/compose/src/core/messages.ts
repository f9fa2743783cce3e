/** Gathers the calls of a step into messages, and validates the messages of peers. */
import type { NodeId } from '@troupe/protocol';
import { plainSize } from '@troupe/state-machine';
import { isObject } from './handlers.ts';
import type { Answer, Answers, Call, Calls, Step } from './state.ts';

/** A message ends when it has reached this size. */
const PAGE_BYTES = 256 << 10;

export function enqueue({ outbox }: Step, members: readonly NodeId[], call: Call): void {
  for (const member of members) {
    const calls = outbox.get(member);
    if (calls === undefined) outbox.set(member, [call]);
    else calls.push(call);
  }
}

/** Splits items into pages that each fit in one message. */
export function pagesOf<T>(items: T[], contentOf: (item: T) => unknown): T[][] {
  if (items.length === 1) return [items];
  const pages: T[][] = [];
  let bytes = PAGE_BYTES;
  for (const item of items) {
    if (bytes >= PAGE_BYTES) {
      pages.push([]);
      bytes = 0;
    }
    pages.at(-1)?.push(item);
    bytes += plainSize(contentOf(item), PAGE_BYTES) ?? 0;
  }
  return pages;
}

const isCall = (call: Call): boolean => Number.isSafeInteger(call?.sequence) && typeof call.handler === 'string';

function isAnswer(answer: Answer): boolean {
  if (!isObject(answer?.reply)) return false;
  return 'error' in answer.reply ? typeof answer.reply.error?.message === 'string' : 'value' in answer.reply;
}

export function isMessage(message: Calls | Answers): boolean {
  if (!Number.isSafeInteger(message?.incarnation)) return false;
  if (message.kind === 'answers') return Array.isArray(message.answers) && message.answers.every(isAnswer);
  return (
    message.kind === 'calls' &&
    Number.isSafeInteger(message.oldest) &&
    Array.isArray(message.calls) &&
    message.calls.every(isCall)
  );
}
