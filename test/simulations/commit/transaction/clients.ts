/** Clients that read and append to lists in the store groups. Some transactions also include hook participants. */
import type { MicroOperation, Transaction } from '@troupe/check';
import {
  type CommitProtocol,
  type RunReply,
  type RunRequest,
  type StoreAnswer,
  TransactionBuffer,
  type Versioned,
} from '@troupe/commit';
import { type AnyShape, type NodeId, ticks } from '@troupe/protocol';
import { ask } from '@troupe/replication/sim';
import type { ClientWorld } from '@troupe/sim';
import { COORDINATORS, LOG, roleOf } from './nodes.ts';

export interface Workload {
  readonly protocol: CommitProtocol;
  readonly stores: readonly NodeId[];
  readonly endsAt: number;
}

type World = ClientWorld<AnyShape>;

const KEYS = ['a', 'b', 'c', 'd', 'e'];
const TIMEOUT_TICKS = ticks(100);
const OUTCOMES = { commit: 'ok', abort: 'fail', unknown: 'info' } as const;

/** After `endsAt`, each client continues until one more transaction commits. The history then goes to the observer. */
export function runClients(world: World, workload: Workload): void {
  const history: Transaction[] = [];
  let running = 3;
  for (let client = 0; client < running; client++) {
    const next = (): void => {
      const isFinal = world.now >= workload.endsAt;
      attempt(world, workload, history, (outcome) => {
        if (!isFinal || outcome !== 'ok') world.after(1 + world.choose('pause', 60) + 20 * client, next);
        else if (--running === 0) world.request(LOG, { history });
      });
    };
    world.after(20 * client + world.choose('client begins', 50), next);
  }
}

function attempt(
  world: World,
  { protocol, stores, endsAt }: Workload,
  history: Transaction[],
  done: (outcome: Transaction['outcome']) => void,
): void {
  const buffer = new TransactionBuffer(stores);
  const operations: MicroOperation[] = [];
  // The position in the history is unique, so it names both the process and the appended elements.
  const process = history.length;
  // Events of one tick count as concurrent.
  const invokedAt = 2 * world.now;
  history.push({ process, outcome: 'info', operations, invokedAt });
  const end = (outcome: Transaction['outcome']): void => {
    history[process] = { process, outcome, operations, invokedAt, returnedAt: 2 * world.now + 1 };
    if (outcome === 'ok') world.completed();
    done(outcome);
  };

  const operate = (left: number): void => {
    if (left === 0) return commit();
    const key = KEYS[world.choose('key', KEYS.length)] as string;
    const use = (value: unknown = []): void => {
      const list = value as string[];
      if (world.choose('read', 2) === 1) operations.push({ f: 'read', key, value: list });
      else {
        operations.push({ f: 'append', key, value: `${process}.${left}` });
        buffer.write(key, [...list, `${process}.${left}`]);
      }
      operate(left - 1);
    };
    const known = buffer.find(key);
    if (known !== undefined) return use(known.value);
    ask(world, buffer.groupOf(key), { kind: 'get', key }, TIMEOUT_TICKS, (outcome) =>
      outcome.kind === 'replied' ? use(buffer.read(key, outcome.reply as Versioned)) : end('fail'),
    );
  };

  const validate = ([part, ...rest]: [NodeId, { reads: unknown }][]): void => {
    if (part === undefined) return end('ok');
    ask(world, part[0], { kind: 'validate', reads: part[1].reads }, TIMEOUT_TICKS, (outcome) => {
      const answer = outcome.kind === 'replied' ? (outcome.reply as StoreAnswer) : undefined;
      if (answer?.kind === 'validated' && answer.isValid) validate(rest);
      else end('fail');
    });
  };

  const commit = (): void => {
    if (stores.length > 0 && buffer.isReadOnly) return validate([...buffer.parts()]);
    const parts = new Map<NodeId, unknown>(buffer.parts());
    for (const node of world.nodes.filter((id) => roleOf(id, stores) === 'participant'))
      if (parts.size < 2 || world.choose('another participant', 2) === 1) parts.set(node, null);
    const request: RunRequest = { protocol, parts, timeoutTicks: TIMEOUT_TICKS };
    const coordinator = COORDINATORS[world.now >= endsAt ? 1 : world.choose('coordinator', 2)] as NodeId;
    ask(world, coordinator, request, 3 * TIMEOUT_TICKS, (outcome) => {
      if (outcome.kind === 'replied') end(OUTCOMES[(outcome.reply as RunReply).outcome]);
      else end(outcome.kind === 'unreached' ? 'fail' : 'info');
    });
  };

  operate(stores.length === 0 ? 0 : 3 - world.choose('fewer operations', 3));
}
