/**
 * Records what is visible from outside: who led each term, what each member applied, and the clients' history. A call
 * lasts from when its first request reaches a member until its first answer. That interval lies within the client's, so
 * a history that is linearizable here is linearizable for the clients.
 */

import type { Call, History } from '@troupe/check';
import { fingerprint, type NodeId, type RequestId } from '@troupe/protocol';
import { BlockReader, isBlock } from '@troupe/replication';
import type { Observer, Occurrence } from '@troupe/sim';
import type { KeyValueAnswer, KeyValueCommand, KeyValueResult, Raft, RaftRequest, SessionResult } from '../index.ts';

/** A command with a unique name, which identifies it across retries and sessions. The machine ignores the name. */
export type NamedCommand = KeyValueCommand & { readonly name: string };

/** One call of a client, however many requests it took. */
export interface ClientCall {
  readonly input: Call;
  readonly invoked: number;
  completed: number | undefined;
  output: unknown;
  /** How many of its requests were not rejected. With none, the call had no effect. */
  open: number;
  /** One of its requests was answered with `outcome-unknown`. */
  isUnknown: boolean;
  /** The session and sequence number under which it was applied. */
  slot: string | undefined;
}

interface WaitingRequest {
  readonly calls: readonly number[];
  /** The session and sequence number of each command. */
  readonly slots: readonly string[];
  readonly consistency: string;
  readonly at: number;
}

export interface RaftObserved {
  readonly leaders: Map<number, NodeId>;
  /** The first command applied at each index. Null marks an index between two commands that held none. */
  readonly applied: Map<number, unknown>;
  /** The last index that each node has applied since it started or was restored. */
  readonly appliedUpTo: Map<NodeId, number>;
  readonly calls: ClientCall[];
  /** The call of each command, by its name. */
  readonly commands: Map<string, number>;
  readonly waiting: Map<RequestId, WaitingRequest>;
  /** The number of invocations and completions in the history. */
  events: number;
  /** The clients that have finished. `clients` is their total number. */
  readonly done: Set<string>;
  clients: number;
  /** The first violation of each property. */
  readonly broken: Map<string, string>;
  readonly reached: Set<string>;
  /** The member that last answered from its lease, and the number of such answers so far. */
  leased: { readonly node: NodeId; readonly number: number } | undefined;
}

/** Each client finally writes this key, with its number and the number of clients. */
export const DONE_KEY = 'done';
export const doneValue = (client: number, clients: number): string => `${client}/${clients}`;

export const observer: Observer<Raft, RaftObserved> = {
  init: () => ({
    leaders: new Map(),
    applied: new Map(),
    appliedUpTo: new Map(),
    calls: [],
    commands: new Map(),
    waiting: new Map(),
    events: 0,
    done: new Set(),
    clients: 0,
    broken: new Map(),
    reached: new Set(),
    leased: undefined,
  }),
  on: (observed, occurrence, now) => {
    switch (occurrence.kind) {
      case 'request':
        onRequest(observed, occurrence.id, occurrence.request, now);
        break;
      case 'reply':
        onReply(observed, occurrence, now);
        break;
      case 'applied':
        onApplied(observed, occurrence);
        break;
      case 'indication':
        onIndication(observed, occurrence);
        break;
      case 'restart':
        observed.appliedUpTo.delete(occurrence.node);
        break;
      case 'crash':
        break;
    }
  },
};

function onRequest(observed: RaftObserved, id: RequestId, request: RaftRequest, at: number): void {
  if (request.kind === 'propose') {
    const calls: number[] = [];
    const slots: string[] = [];
    for (const { slot, command } of request.commands.flatMap(({ data }) => commandsIn(data))) {
      const number = observed.commands.getOrInsertComputed(command.name, () => begin(observed, callOf(command)));
      (observed.calls[number] as ClientCall).open++;
      calls.push(number);
      slots.push(slot);
    }
    if (calls.length > 0) observed.waiting.set(id, { calls, slots, consistency: 'command', at });
  }
  if (request.kind === 'read' && request.consistency !== 'stale') {
    const calls = request.queries.map((query) =>
      begin(observed, { f: 'get', key: (query as { query: { key: string } }).query.key }),
    );
    for (const number of calls) (observed.calls[number] as ClientCall).open++;
    observed.waiting.set(id, { calls, slots: [], consistency: request.consistency, at });
  }
}

function onReply(
  observed: RaftObserved,
  { node, id, reply }: Extract<Occurrence<Raft>, { kind: 'reply' }>,
  now: number,
): void {
  if (reply.kind === 'leadership-transferred') observed.reached.add('a leader hands its office over');
  if (reply.kind === 'membership-changed') observed.reached.add('a change of membership is answered');
  const request = observed.waiting.get(id);
  if (request === undefined) return;
  observed.waiting.delete(id);
  const calls = request.calls.map((number) => observed.calls[number] as ClientCall);
  switch (reply.kind) {
    case 'refused':
      for (const call of calls) call.open--;
      observed.reached.add(`refused: ${reply.reason}`);
      if (request.consistency === 'lease') observed.reached.add('a lease read is refused');
      break;
    case 'outcome-unknown':
      for (const call of calls) call.isUnknown = true;
      break;
    case 'committed':
      for (const [at, call] of calls.entries())
        onResult(observed, call, request.slots[at], reply.results.flat()[at] as SessionResult<KeyValueResult>);
      break;
    case 'read':
      for (const [at, call] of calls.entries()) {
        const { answer } = reply.answers[at] as { answer: KeyValueAnswer };
        end(observed, call, answer.kind === 'entry' ? (answer.entry?.value ?? null) : undefined);
      }
      if (request.consistency !== 'lease') break;
      observed.reached.add(now === request.at ? 'a lease read is answered at once' : 'a lease read has to wait');
      if (now === request.at) observed.leased = { node, number: (observed.leased?.number ?? 0) + 1 };
      break;
  }
}

function onResult(
  observed: RaftObserved,
  call: ClientCall,
  slot: ClientCall['slot'],
  result: SessionResult<KeyValueResult>,
): void {
  if (result.kind === 'session-refused') observed.reached.add(`session: ${result.reason}`);
  if (result.kind !== 'done') return;
  call.slot ??= slot;
  if (call.slot !== slot) observed.broken.set('exactly once', `one command was applied as ${call.slot} and as ${slot}`);
  end(observed, call, outputOf(result.result));
}

function begin(observed: RaftObserved, input: Call): number {
  observed.calls.push({
    input,
    invoked: observed.events++,
    completed: undefined,
    output: undefined,
    open: 0,
    isUnknown: false,
    slot: undefined,
  });
  return observed.calls.length - 1;
}

function end(observed: RaftObserved, call: ClientCall, output: unknown): void {
  if (call.completed !== undefined) {
    if (fingerprint(call.output) === fingerprint(output)) return;
    observed.broken.set(
      'exactly once',
      `one command was answered ${JSON.stringify(call.output)}, and its retry ${JSON.stringify(output)}`,
    );
    return;
  }
  call.completed = observed.events++;
  call.output = output;
  if (call.isUnknown) observed.reached.add('a command whose outcome was unknown is retried, and answered');
  const { key, value } = call.input;
  if (key !== DONE_KEY || typeof value !== 'string') return;
  observed.done.add(value);
  observed.clients = Number(value.split('/')[1]);
}

function onApplied(observed: RaftObserved, { node, command }: Extract<Occurrence<Raft>, { kind: 'applied' }>): void {
  // The index that it continues from is unknown.
  if (command.kind === 'restore') observed.appliedUpTo.delete(node);
  if (command.kind !== 'apply') return;
  for (const { index, data } of command.commands) {
    const last = observed.appliedUpTo.get(node);
    if (last !== undefined && index <= last)
      observed.broken.set('state machine safety', `${node} applied index ${index} after index ${last}`);
    // The entries between two commands are not commands.
    for (let between = (last ?? index - 1) + 1; between < index; between++) agree(observed, node, between, NO_COMMAND);
    observed.appliedUpTo.set(node, index);
    agree(observed, node, index, data);
  }
}

const NO_COMMAND = null;

function agree({ applied, broken }: RaftObserved, node: NodeId, index: number, data: unknown): void {
  const first = applied.get(index);
  if (first === undefined) applied.set(index, data);
  else if (first !== data && fingerprint(first) !== fingerprint(data))
    broken.set(
      'state machine safety',
      `${node} applied ${describe(data)} at index ${index}, where another had applied ${describe(first)}`,
    );
}

const describe = (data: unknown): string => JSON.stringify(isBlock(data) ? commandsIn(data) : data);

function onIndication(
  observed: RaftObserved,
  { node, indication }: Extract<Occurrence<Raft>, { kind: 'indication' }>,
): void {
  switch (indication.kind) {
    case 'leader-changed': {
      const { leader, term } = indication;
      if (leader === null) return;
      const known = observed.leaders.get(term);
      if (known === undefined) observed.leaders.set(term, leader);
      else if (known !== leader)
        observed.broken.set(
          'election safety',
          `${node} takes ${leader} for the leader of term ${term}, which ${known} was`,
        );
      return;
    }
    case 'log-snapshot-installed':
      observed.reached.add('a member that lags gets a log snapshot');
      return;
    case 'removed':
      observed.reached.add('a member is told that it was removed');
      return;
    default:
      return;
  }
}

const blocks = new BlockReader();

/** Decodes a proposed entry. Only blocks hold clients' commands. `slot` is the session and the sequence number. */
function commandsIn(data: unknown): { readonly slot: string; readonly command: NamedCommand }[] {
  const commands: { readonly slot: string; readonly command: NamedCommand }[] = [];
  if (isBlock(data))
    blocks.each(data, (session, answeredBelow) => (offset, command) => {
      commands.push({ slot: `${session}:${answeredBelow + offset}`, command: command as NamedCommand });
    });
  return commands;
}

/** Translates a command for the checker's key-value model. */
function callOf(command: KeyValueCommand): Call {
  switch (command.kind) {
    case 'put':
      return { f: 'put', key: command.key, value: command.value };
    case 'delete':
      return { f: 'delete', key: command.key };
    case 'compare-and-set': {
      const from = 'value' in command.expected ? command.expected.value : null;
      return { f: 'cas', key: command.key, value: [from, command.value] };
    }
    default:
      throw new Error(`The workload has no '${command.kind}' command.`);
  }
}

function outputOf(result: KeyValueResult): unknown {
  return result.kind === 'compared' ? result.revision !== null : null;
}

/** Builds the history for the linearizability checker. Each call is its own process. */
export function historyOf({ calls, events }: RaftObserved): History<Call, unknown> {
  const operations = calls.map(({ input, invoked, completed, output, open }, index) => ({
    index,
    process: index,
    input,
    outcome: completed !== undefined ? ('ok' as const) : open === 0 ? ('fail' as const) : ('info' as const),
    output,
    invoked,
    completed,
  }));
  return { operations, eventCount: events };
}
