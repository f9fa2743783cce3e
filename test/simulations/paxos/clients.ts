/** Clients that append to one list and read it, through the shipped Paxos client. */
import type { MicroOperation, Transaction } from '@troupe/check';
import type { MultiPaxos, PaxosReply, PaxosRequest } from '@troupe/paxos';
import { PaxosGroup } from '@troupe/paxos/service';
import { isTroupeError, type NodeId } from '@troupe/protocol';
import { answerOf } from '@troupe/replication';
import { ask, keepWriting, schedulerOf } from '@troupe/replication/sim';
import type { Outcome } from '@troupe/service-kit';
import type { ClientWorld } from '@troupe/sim';
import { plainFromBytes, plainToBytes, type StateMachine } from '@troupe/state-machine';

type World = ClientWorld<MultiPaxos>;

/** The request that hands the clients' history to the observer when all of them are done. */
export interface FinalRequest {
  readonly kind: 'status';
  readonly history?: readonly Transaction[];
}

/** A read shows the order of all appends, and any that was lost or applied twice. Null appends nothing. */
export const appender: StateMachine<string[], string | null, null, number, string[]> = {
  create: () => [],
  apply: (list, element) => (element === null ? list.length : list.push(element)),
  query: (list) => list,
  snapshot: (list) => plainToBytes(list),
  restore: (data) => plainFromBytes(data) as string[],
};

const CONNECTION_TICKS = 150;
const LIMITS = { commandBytesMax: 1 << 10, sessionLifetime: 60_000 };
const WRITE_TICKS = [600, 100];

class Connection extends PaxosGroup {
  readonly #world: World;

  constructor(world: World) {
    super(schedulerOf(world));
    this.#world = world;
  }

  get ids(): readonly NodeId[] {
    return this.#world.nodes;
  }

  has(): boolean {
    return true;
  }

  /** A client that prefers one node keeps finding deposed leaders. */
  prefer(node: NodeId): void {
    this.setLeader(node);
  }

  protected transmit(
    to: NodeId,
    request: PaxosRequest,
    timeout: number,
    done: (outcome: Outcome<PaxosReply>) => void,
  ): void {
    ask(this.#world, to, request, Math.min(timeout, CONNECTION_TICKS), done);
  }
}

export function runClients(world: World, endsAt: number): void {
  const history: Transaction[] = [];
  let running = 2 + world.choose('clients', 2);
  const finish = (): void => {
    const request: FinalRequest = { kind: 'status', history };
    if (--running === 0) world.request(world.nodes.find((node) => world.isUp(node)) as NodeId, request);
  };
  for (let client = 0; client < running; client++) runClient(world, client, endsAt, history, finish);
  keepWriting(
    world,
    endsAt,
    () => new Connection(world).proposer(LIMITS),
    () => null,
  );
}

/** After `endsAt`, a client needs one successful append and then one successful read. */
function runClient(world: World, client: number, endsAt: number, history: Transaction[], finish: () => void): void {
  const connection = new Connection(world);
  const proposer = connection.proposer(LIMITS);
  const reader = connection.reader('linearizable');
  const timeout = WRITE_TICKS[world.choose('timeout of writes', WRITE_TICKS.length)] as number;
  const ownNode = world.nodes[client] as NodeId;
  /** The appends whose outcome is unknown. The next read settles them. */
  const unknown: Transaction[] = [];
  let finalSteps = 0;
  const next = (): void => {
    if (finalSteps === 2) return finish();
    const isFinal = world.now >= endsAt;
    const process = history.length;
    // Events of one tick count as concurrent.
    const invokedAt = 2 * world.now;
    const isRead = isFinal ? finalSteps === 1 : world.choose('read', 3) === 1;
    const operation: MicroOperation = isRead
      ? { f: 'read', key: 0, value: null }
      : { f: 'append', key: 0, value: `${process}` };
    history.push({ process, outcome: 'info', operations: [operation], invokedAt });
    const end = (outcome: Transaction['outcome'], completed = operation): void => {
      history[process] = { process, outcome, operations: [completed], invokedAt, returnedAt: 2 * world.now + 1 };
      if (outcome === 'info') unknown.push(history[process]);
      if (outcome === 'ok') world.completed();
      if (isFinal && outcome === 'ok') finalSteps++;
      world.after(1 + world.choose('pause', 80), next);
    };
    const failed = (error: unknown): void =>
      end(isTroupeError(error, 'TROUPE_PAXOS_OUTCOME_UNKNOWN') ? 'info' : 'fail');
    const read = (list: string[]): void => {
      for (const append of unknown.splice(0))
        if (!list.includes(`${append.process}`)) history[append.process as number] = { ...append, outcome: 'fail' };
      end('ok', { f: 'read', key: 0, value: list });
    };
    if (!isFinal && world.choose('stale hint', 3) === 1) connection.prefer(ownNode);
    if (isRead)
      reader.submit(
        { kind: 'ask', query: null },
        { timeout },
        (answer) => read(answerOf(answer, connection.errors) as string[]),
        failed,
      );
    else proposer.submit(`${process}`, { timeout }, () => end('ok'), failed);
  };
  world.after(100 + world.choose('client begins', 50), next);
}
