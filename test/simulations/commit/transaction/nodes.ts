/**
 * The nodes of the transaction simulations. Coordinators and participants run the shipped cores, and the decision log
 * and the store groups run the shipped machines. One node with a disk stands in for each Raft group: like the group, it
 * applies a command only when it is durable, and may be unavailable.
 */

import {
  type CoordinatorCall,
  decisionLog,
  type StoreQuery,
  type TransactionCoordinator,
  type TransactionId,
  type TransactionParticipant,
  transactionalStore,
  transactionCoordinator,
  transactionParticipant,
} from '@troupe/commit';
import {
  type AnyShape,
  type Core,
  type Effects,
  type NodeId,
  type RequestId,
  type Shape,
  ticks,
} from '@troupe/protocol';
import { mutate } from '@troupe/protocol/testing';
import type { LogIndex, StateMachine } from '@troupe/state-machine';

export type Role = 'coordinator' | 'log' | 'store' | 'participant';

/** The parts that an injected bug can replace. */
export interface Parts {
  readonly coordinator: Core<TransactionCoordinator>;
  readonly participant: Core<TransactionParticipant>;
  readonly log: typeof decisionLog;
  readonly store: typeof transactionalStore;
}

export const PARTS: Parts = {
  coordinator: transactionCoordinator,
  participant: transactionParticipant,
  log: decisionLog,
  store: transactionalStore,
};

/** The indication that a participant has begun to run one of the application's hooks, or that the hook succeeded. */
export interface HookEvent {
  readonly kind: 'called' | 'succeeded';
  readonly hook: TransactionParticipant['LowerRequest']['hook'];
  readonly id: TransactionId;
}

export const LOG = 'n3' as NodeId;
export const COORDINATORS = ['n1', 'n2'] as NodeId[];

export function roleOf(node: NodeId, stores: readonly NodeId[]): Role {
  if (COORDINATORS.includes(node)) return 'coordinator';
  return node === LOG ? 'log' : stores.includes(node) ? 'store' : 'participant';
}

/** Returns a core that behaves according to `options.role`. Its records name the role, because `fold` has no options. */
export function nodeCore(parts: Parts): Core<AnyShape> {
  const cores: Record<Role, Core<AnyShape>> = {
    coordinator: parts.coordinator,
    log: machineNode,
    store: machineNode,
    participant: participantNode(parts.participant),
  };
  return {
    name: 'transaction-node',
    init: (options, durable) => ({ ...options, inner: cores[options.role as Role].init(options, durable) }),
    step(state, event, out) {
      if (event.kind === 'start') state.isGone = event.restarted && state.staysDown;
      if (!state.isGone && !(event.kind === 'request' && 'history' in event.request))
        cores[state.role as Role].step(state.inner, event, out);
    },
    fold: (durable, record) => ('call' in record ? machineNode : parts.participant).fold?.(durable, record),
  };
}

/** Runs a machine, and replaces its state with a restored snapshot now and then. */
export function machineOf(
  machine: StateMachine<unknown, unknown, unknown, unknown, unknown>,
): (call: unknown) => unknown {
  let state = machine.create();
  let index = 0;
  return (call) => {
    const { kind } = call as CoordinatorCall | StoreQuery;
    if (kind === 'scan' || kind === 'get' || kind === 'validate') return machine.query(state, call);
    if (++index % 32 === 0) state = machine.restore(machine.snapshot(state));
    return machine.apply(state, call, { index: index as LogIndex, time: ticks(0) });
  };
}

type MachineNode = Shape<{
  Durable: CoordinatorCall[];
  State: {
    readonly log: CoordinatorCall[];
    readonly queue: { from: NodeId; call: CoordinatorCall }[];
    writing: number;
  };
  Message: unknown;
  Token: RequestId;
  Record: { readonly index: number; readonly call: readonly CoordinatorCall[] };
  Request: StoreQuery;
  Reply: unknown;
  Command: CoordinatorCall | StoreQuery;
  Result: unknown;
}>;

/** The token of a command is the node to answer, and that of a client's query is the request's number. */
const machineNode: Core<MachineNode> = {
  name: 'durable-machine',
  init: (_options, log = []) => ({ log: [...log], queue: [], writing: 0 }),
  step(state, event, out) {
    const { log, queue } = state;
    if (event.kind === 'start') for (const call of log) out.apply(call);
    else if (event.kind === 'request') out.apply(event.request, event.id ?? undefined);
    else if (event.kind === 'applied') {
      if (typeof event.token === 'string') out.send(event.token as NodeId, event.result);
      else out.reply(event.token, event.result);
    } else if (event.kind === 'message') {
      const call = event.message as CoordinatorCall;
      if (call.kind === 'scan') out.apply(call, event.from);
      else queue.push({ from: event.from, call });
    } else {
      for (const { from, call } of queue.splice(0, event.kind === 'persisted' ? state.writing : 0)) {
        log.push(call);
        out.apply(call, from);
      }
      state.writing = 0;
    }
    if (state.writing > 0 || queue.length === 0) return;
    state.writing = queue.length;
    out.persist('batch', { index: log.length, call: queue.map(({ call }) => call) });
  },
  fold(log = [], { index, call }) {
    log.splice(index, log.length, ...call);
    return log;
  },
};

/** Turns the coordinators' messages into requests, and simulates hooks that take time and sometimes fail. */
function participantNode(core: Core<TransactionParticipant>): Core<AnyShape> {
  return mutate<AnyShape>(core, {
    event(event, _state, out) {
      const { now } = event;
      if (event.kind === 'message' && 'kind' in event.message)
        return { kind: 'request', now, id: event.from, request: event.message };
      if (event.kind !== 'timeout' || !String(event.timer).startsWith('hook')) return event;
      const [, hook, number] = String(event.timer).split(' ');
      const id = Number(number);
      const isFailure = hook === 'prepare' ? out.choose('vote no', 10) === 1 : out.buggify('a hook fails');
      if (!isFailure) out.indicate({ kind: 'succeeded', hook, id });
      return { kind: 'replied', now, token: id, reply: { failure: isFailure ? 'the hook failed' : null } };
    },
    out: (out): Partial<Effects<AnyShape>> => ({
      reply(id, reply) {
        if (reply.kind === 'voted-no') out.indicate({ kind: 'an early no vote' });
        out.send(id as NodeId, reply);
      },
      request({ hook, id }) {
        out.indicate({ kind: 'called', hook, id });
        out.setTimer(`hook ${hook} ${id}`, ticks(1 + out.choose('hook takes', 10)));
      },
    }),
  });
}
