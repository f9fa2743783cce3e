/**
 * A linearizable register that any member can read and write while a majority is up. An operation first asks a
 * majority for their entries. It then stores an entry on a majority: a read the newest one, and a write a newer one.
 * An operation retransmits until it finishes, even if its caller has given up.
 *
 * @paper Attiya, Bar-Noy and Dolev: Sharing memory robustly in message-passing systems (1995), with the multiple
 * writers of Lynch and Shvartsman (1997)
 */
import {
  type Answered,
  type Core,
  type Effects,
  labelOf,
  type NodeId,
  type RequestId,
  type Shape,
  sortedIds,
  ticks,
} from 'troupe/protocol';
import { defineService } from 'troupe/service';

/** A value with its version. `writer` names the write, and orders concurrent writes with the same counter. */
interface Entry {
  readonly counter: number;
  readonly writer: string;
  readonly value: unknown;
}

type Read = { readonly kind: 'read' };
type Write = { readonly kind: 'write'; readonly value: unknown };
type Value = { readonly kind: 'value'; readonly value: unknown };
type Written = { readonly kind: 'written' };

interface Operation {
  readonly id: RequestId;
  readonly request: Read | Write;
  phase: 'query' | 'store';
  entry: Entry;
  /** The members that have answered in this phase. */
  answered: NodeId[];
}

interface State {
  readonly self: NodeId;
  readonly nodes: readonly NodeId[];
  entry: Entry;
  /** The token of the latest disk write. */
  token: number;
  /** Whether `entry` still has to be written to the disk. */
  isDirty: boolean;
  readonly operations: Map<string, Operation>;
}

type Message =
  | { readonly kind: 'query' | 'stored'; readonly operation: string }
  | { readonly kind: 'found' | 'store'; readonly operation: string; readonly entry: Entry };

export type Abd = Shape<{
  Options: { readonly self: NodeId; readonly nodes: readonly NodeId[] };
  State: State;
  Message: Message;
  Request: Answered<Read, Value> | Answered<Write, Written>;
  Reply: Value | Written;
  /** Each operation has a timer of the same name, for retransmission. */
  Timer: string;
  Token: number;
  Record: Entry;
  Durable: Entry;
}>;

const EMPTY: Entry = { counter: 0, writer: '', value: null };
const RESEND = ticks(100);

const isNewer = (a: Entry, b: Entry): boolean =>
  a.counter === b.counter ? a.writer > b.writer : a.counter > b.counter;

export const abd: Core<Abd> = {
  name: 'abd',
  init: ({ self, nodes }, durable) => ({
    self,
    nodes: sortedIds(nodes),
    entry: durable ?? EMPTY,
    token: 0,
    isDirty: false,
    operations: new Map(),
  }),
  // Each record is at least as new as the one before, so only the last one matters.
  fold: (_durable, record) => record,
  // A finished operation has reached a majority, so another member has its entry or a newer one.
  rebuild: (_options, others) => others.reduce((a, b) => (isNewer(b, a) ? b : a), EMPTY),
  step(state, event, out) {
    if (event.kind === 'request' && event.id !== null) {
      // Request ids are never reused, even after a restart, so this name is unique in the group.
      const name = `${state.self}/${labelOf(event.id)}`;
      state.operations.set(name, { id: event.id, request: event.request, phase: 'query', entry: EMPTY, answered: [] });
      broadcast(state, name, out);
    } else if (event.kind === 'timeout') {
      broadcast(state, event.timer, out);
    } else if (event.kind === 'message') {
      onMessage(state, event.from, event.message, out);
    } else if (event.kind === 'persist-failed') {
      // The acknowledgements were dropped. The next retransmission writes the entry again.
      if (event.token === state.token) state.isDirty = true;
      out.forget(event.token);
    }
  },
};

/** Sends an operation's current phase to the members that have not answered it. */
function broadcast({ nodes, operations }: State, operation: string, out: Effects<Abd>): void {
  const { phase, entry, answered } = operations.get(operation) as Operation;
  for (const to of nodes.filter((node) => !answered.includes(node)))
    out.send(to, phase === 'query' ? { kind: 'query', operation } : { kind: 'store', operation, entry });
  out.setTimer(operation, RESEND);
}

function onMessage(state: State, from: NodeId, message: Message, out: Effects<Abd>): void {
  const { operation } = message;
  if (message.kind === 'query') return out.send(from, { kind: 'found', operation, entry: state.entry });
  if (message.kind !== 'store') return onAnswer(state, from, message, out);
  if (isNewer(message.entry, state.entry)) {
    state.entry = message.entry;
    state.isDirty = true;
  }
  if (state.isDirty) out.persist(++state.token, state.entry);
  state.isDirty = false;
  // The third argument holds the acknowledgement back until that write is durable.
  out.send(from, { kind: 'stored', operation }, state.token);
}

function onAnswer(state: State, from: NodeId, message: Message, out: Effects<Abd>): void {
  const name = message.operation;
  const operation = state.operations.get(name);
  const phase = message.kind === 'found' ? 'query' : 'store';
  if (operation?.phase !== phase || operation.answered.includes(from)) return out.ignore('late answer');
  if (message.kind === 'found' && isNewer(message.entry, operation.entry)) operation.entry = message.entry;
  if (operation.answered.push(from) <= state.nodes.length / 2) return;
  const { id, request, entry } = operation;
  if (phase === 'query') {
    if (request.kind === 'write') operation.entry = { counter: entry.counter + 1, writer: name, value: request.value };
    operation.phase = 'store';
    operation.answered = [];
    return broadcast(state, name, out);
  }
  state.operations.delete(name);
  out.cancelTimer(name);
  out.reply(id, request.kind === 'read' ? { kind: 'value', value: entry.value } : { kind: 'written' });
}

export const Register = defineService(import.meta, 'Register', abd, {
  version: '1',
  // A write is not safe to repeat: its second copy could overwrite a later write.
  isReadOnly: (request) => request.kind === 'read',
  status: ({ entry, operations }) => ({ counter: entry.counter, operations: operations.size }),
});
