/**
 * One entity for each conversation. The messages are in its collection, so a turn costs the same however long the
 * history is. The model runs as background work, so `cancel` and `page` do not wait for it.
 */
import { defineResource } from 'troupe';
import {
  type BackgroundContext,
  defineEntity,
  type EntityContext,
  type EntityDefinition,
  eventLog,
} from 'troupe/entity';
import { generate, type Message } from './model.ts';

export interface StoredMessage extends Message {
  /** The position in the conversation, from 0. */
  readonly index: number;
  readonly isCancelled?: true;
}

/** A piece of the answer to the message `turn`. After a crash the answer starts again, at position 0. */
export interface Token {
  readonly turn: number;
  readonly position: number;
  readonly text: string;
}

interface State {
  count: number;
  /** The index of the user's message that has no answer yet. */
  turn: number | null;
}

/** The messages that the model sees. */
const CONTEXT_MESSAGES = 20;
/** How often an unfinished turn is checked, and started again if a crash or an error has ended it. */
const RESUME_PERIOD = 1_000;

/** The tokens of the answer in progress, for a reader that joins late. They are kept only in memory. */
const Draft = defineResource('draft', { scope: 'actor', open: (): Token[] => [] });

export interface ConversationProtocol {
  /** Starts a turn, and replies with the index of the message. Replies with null while another turn is running. */
  say(text: string): number | null;
  /** Replies whether a turn was running. */
  cancel(): boolean;
  /** Appends earlier messages without asking the model, and replies with the new count, or null during a turn. */
  import(messages: readonly Message[]): number | null;
  /** Replies with the latest messages before an index, oldest first. */
  page(range: { readonly before?: number; readonly limit: number }): Promise<StoredMessage[]>;
  /** Yields null once it has subscribed, and then the tokens of the current answer and of later ones. */
  tokens(): AsyncGenerator<Token | null>;
  finish(answer: { readonly turn: number; readonly text: string }): void;
  resume(): void;
}

type Definition = EntityDefinition<ConversationProtocol, StoredMessage>;

export const Conversation: Definition = defineEntity(import.meta, 'Conversation', {
  init: (): State => ({ count: 0, turn: null }),
  eventLog: eventLog<StoredMessage>({ keep: 100 }),
  readOnly: ['page'],
  on: {
    say(state, text: string, ctx) {
      if (state.turn !== null) return null;
      state.turn = store(state, { role: 'user', text }, ctx);
      ctx.append({ index: state.turn, role: 'user', text });
      ctx.remind('resume', RESUME_PERIOD, { every: RESUME_PERIOD });
      answer(state.turn, ctx);
      return state.turn;
    },
    cancel(state, _none: undefined, ctx) {
      if (state.turn === null) return false;
      ctx.cancelBackground('answer');
      endTurn(state, { role: 'assistant', text: '', isCancelled: true }, ctx);
      return true;
    },
    import(state, messages: readonly Message[], ctx) {
      if (state.turn !== null) return null;
      for (const { role, text } of messages) store(state, { role, text }, ctx);
      return state.count;
    },
    page: (state, { before = state.count, limit }: { before?: number; limit: number }, ctx) =>
      latest(ctx, before, limit),
    async *tokens(_state, _none: undefined, ctx) {
      const tokens = ctx.events<Token>();
      const earlier = [...ctx.resource(Draft)];
      yield null;
      yield* earlier;
      yield* tokens;
    },
    finish(state, { turn, text }: { turn: number; text: string }, ctx) {
      // The turn may have been cancelled while this call was in flight.
      if (state.turn === turn) endTurn(state, { role: 'assistant', text }, ctx);
    },
    resume(state, _none: undefined, ctx) {
      if (state.turn !== null && !ctx.hasBackground('answer')) answer(state.turn, ctx);
    },
  },
});

/** Runs the model beside the handlers. It changes the state only through `finish`. */
function answer(turn: number, ctx: EntityContext): void {
  const draft = ctx.resource(Draft);
  draft.length = 0;
  ctx.background('answer', async (task) => {
    for await (const text of generate(await latest(task, turn + 1, CONTEXT_MESSAGES), task)) {
      const token: Token = { turn, position: draft.length, text };
      draft.push(token);
      task.emit(token);
    }
    await task.entity(Conversation, task.key).ask.finish({ turn, text: draft.map(({ text }) => text).join('') });
  });
}

function endTurn(state: State, message: Omit<StoredMessage, 'index'>, ctx: EntityContext): void {
  ctx.append({ index: store(state, message, ctx), ...message });
  state.turn = null;
  ctx.resource(Draft).length = 0;
  ctx.cancelReminder('resume');
}

function store(state: State, message: Omit<StoredMessage, 'index'>, ctx: EntityContext): number {
  const index = state.count++;
  ctx.items.put(keyOf(index), { index, ...message });
  return index;
}

async function latest({ items }: BackgroundContext, before: number, limit: number): Promise<StoredMessage[]> {
  const page = await items.range<StoredMessage>({ before: keyOf(before), reverse: true, limit });
  return page.map(([, message]) => message).reverse();
}

/** Keys sort as strings, so numbers are padded. */
const keyOf = (index: number): string => String(index).padStart(10, '0');
