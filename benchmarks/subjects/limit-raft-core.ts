/**
 * The upper bound for in-memory commands: three Troupe Raft cores that call one another on this thread. There are no
 * threads, codec, mailboxes or disk, and writes complete immediately.
 */
import { CoreDriver, type NodeId, nodeId, type RequestId, type Ticks } from 'troupe/protocol';
import {
  machineOf,
  type Raft,
  type RaftCommand,
  type RaftMessage,
  type RaftReply,
  type RunningMachine,
  raft,
} from 'troupe/raft';
import type { Bench } from '../harness/outcome.ts';
import { VALUE_BYTES } from '../workloads/raft.ts';
import { tallyBench, tallyMachine } from '../workloads/tally-machine.ts';
import type { Subject } from './subject.ts';

export const subjects: readonly Subject[] = [
  {
    name: 'limit:raft-core',
    kind: 'limit',
    note: 'a prototype with three Troupe Raft cores that call one another on one thread; no serialization or disk',
    suites: { raft: { 'commit-memory-256': commands } },
  },
];

const OUTSTANDING = 256;
const NODES = ['n1', 'n2', 'n3'].map(nodeId);
const LEADER = NODES[0] as NodeId;
const NOW = 0 as Ticks;

function commands(): Bench {
  const world = new World();
  return tallyBench((command) => world.propose(command), OUTSTANDING);
}

type Resolve = (place: number) => void;

/** Runs all events through one queue. */
class World {
  readonly #drivers = new Map<NodeId, CoreDriver<Raft>>();
  readonly #waiting: { readonly data: unknown; readonly resolve: Resolve }[] = [];
  readonly #proposed = new Map<RequestId, Resolve[]>();
  #happenings: (() => void)[] = [];
  #election: number | undefined;
  #nextId = 1;

  constructor() {
    for (const self of NODES) {
      const options = { self, nodes: NODES, cluster: 'bench', preVote: false, checkQuorum: false };
      this.#drivers.set(self, new CoreDriver<Raft>(raft, options, this.#host(self, machineOf(tallyMachine))));
    }
    for (const driver of this.#drivers.values()) driver.start(NOW, false);
    this.#play();
    const ticket = this.#election;
    if (ticket !== undefined) this.#driver(LEADER).timeout(NOW, ticket);
    this.#play();
  }

  /** Batches the commands of one event loop turn into one proposal. */
  propose(data: unknown): Promise<number> {
    const { promise, resolve } = Promise.withResolvers<number>();
    if (this.#waiting.push({ data, resolve }) === 1) queueMicrotask(() => this.#flush());
    return promise;
  }

  #flush(): void {
    const these = this.#waiting.splice(0);
    const id = this.#nextId++ as RequestId;
    this.#proposed.set(
      id,
      these.map(({ resolve }) => resolve),
    );
    const commands = these.map(({ data }) => ({ data, bytes: VALUE_BYTES }));
    this.#driver(LEADER).request(NOW, id, { kind: 'propose', commands });
    this.#play();
  }

  #driver(id: NodeId): CoreDriver<Raft> {
    return this.#drivers.get(id) as CoreDriver<Raft>;
  }

  #play(): void {
    while (this.#happenings.length > 0) {
      const these = this.#happenings;
      this.#happenings = [];
      for (const happen of these) happen();
    }
  }

  #host(self: NodeId, machine: RunningMachine) {
    return {
      choose: () => 0,
      send: (to: NodeId, message: RaftMessage) => {
        this.#happenings.push(() => this.#driver(to).message(NOW, self, message));
      },
      setTimer: (ticket: number) => {
        if (self === LEADER) this.#election ??= ticket;
      },
      cancelTimer: () => {},
      persist: (sequence: number) => {
        this.#happenings.push(() => this.#driver(self).persisted(NOW, sequence));
      },
      apply: (command: RaftCommand, token: Raft['Token'] | undefined) => {
        const result = machine(command);
        if (token !== undefined) this.#happenings.push(() => this.#driver(self).applied(NOW, token, result));
      },
      reply: (id: RequestId, reply: RaftReply) => {
        const resolves = this.#proposed.get(id) ?? [];
        this.#proposed.delete(id);
        if (reply.kind !== 'committed' || reply.results.length !== resolves.length) {
          throw new Error(`Expected ${resolves.length} commands to be committed, got ${JSON.stringify(reply)}`);
        }
        for (let at = 0; at < resolves.length; at++) resolves[at]?.(reply.results[at] as number);
      },
      indicate: () => {},
      request: () => {},
    };
  }
}
