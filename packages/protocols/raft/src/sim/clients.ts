/**
 * The workload. Clients write and read a few keys through the shipped client, which does all batching, retries and session
 * handling. When the faults end, each writes one last key to show that it is done. A separate reader uses lease reads.
 */
import { isTroupeError } from '@troupe/protocol';
import { answerOf } from '@troupe/replication';
import type { ClientWorld } from '@troupe/sim';
import type { KeyValueAnswer, KeyValueCommand, KeyValueResult, Raft } from '../index.ts';
import type { RaftProposer, RaftReader } from '../service/client/index.ts';
import { SimulatedRaftClient } from './connection.ts';
import { DONE_KEY, doneValue, type NamedCommand } from './observer.ts';
import { Operator } from './operator.ts';
import type { Pace, Usage } from './usage.ts';

/** How long the members keep an idle session. */
export const SESSION_TICKS = 500;

const KEYS = ['x', 'y', 'z'];
const CLIENTS_MAX = 4;
const PACE: Pace = { clientPauseMax: 60, operatorPauseMax: 250 };
const READER_TICKS_MAX = 12;
const READ_TICKS = 200;
const LEASE_READ_TICKS = 20;
/** A short timeout makes a client give up on a command that may still be applied. */
const WRITE_TICKS = [Number.POSITIVE_INFINITY, 400, 40];
const RESULT_KINDS: Readonly<Record<string, string>> = { put: 'put', delete: 'deleted', 'compare-and-set': 'compared' };

export function useMembers(world: ClientWorld<Raft>, given: Omit<Usage, 'pace'> & Partial<Usage>): void {
  const usage: Usage = { pace: PACE, ...given };
  const clients = 1 + world.choose('clients', CLIENTS_MAX);
  const notApplied = new Set<unknown>();
  for (let number = 1; number <= clients; number++) new Client(world, usage, number, clients, notApplied).start();
  if (usage.hasLeases) readByLease(world, usage);
  if (world.choose('operator', 4) !== 0) new Operator(world, usage).start();
}

class Client {
  readonly #world: ClientWorld<Raft>;
  readonly #usage: Usage;
  readonly #number: number;
  readonly #clients: number;
  /** The values of all clients' commands that were reported as not applied. No read may return one. */
  readonly #notApplied: Set<unknown>;
  readonly #connection: SimulatedRaftClient;
  readonly #proposer: RaftProposer;
  readonly #reader: RaftReader;
  readonly #leaseReader: RaftReader;
  readonly #timeout: number;
  /** The last value seen for each key. */
  readonly #saw = new Map<string, unknown>();
  #commands = 0;

  constructor(world: ClientWorld<Raft>, usage: Usage, number: number, clients: number, notApplied: Set<unknown>) {
    this.#world = world;
    this.#usage = usage;
    this.#number = number;
    this.#clients = clients;
    this.#notApplied = notApplied;
    this.#connection = new SimulatedRaftClient(world);
    // A client that overestimates the lifetime sends too few keep-alives, so its session sometimes expires.
    const sessionLifetime = SESSION_TICKS * (world.choose('keeps its session too rarely', 2) === 1 ? 100 : 1);
    this.#proposer = this.#connection.proposer({ commandBytesMax: 1 << 10, sessionLifetime });
    this.#reader = this.#connection.reader('read-index');
    this.#leaseReader = this.#connection.reader('lease');
    this.#timeout = WRITE_TICKS[world.choose('timeout of writes', WRITE_TICKS.length)] as number;
  }

  start(): void {
    this.#world.after(this.#world.choose('client begins', this.#usage.pace.clientPauseMax), () => this.#next());
  }

  #next(): void {
    const world = this.#world;
    if (world.now >= this.#usage.endsAt) return this.#finish();
    if (world.choose('other member', 8) === 1) this.#connection.goElsewhere();
    const calls = world.choose('several at once', 6) === 1 ? 2 : 1;
    let left = calls;
    const done = (): void => {
      if (--left === 0) world.after(1 + world.choose('pause', this.#usage.pace.clientPauseMax), () => this.#next());
    };
    const isRead = world.choose('read', 2) === 1;
    const isLease = isRead && this.#usage.hasLeases && world.choose('by lease', 3) !== 1;
    for (let call = 0; call < calls; call++) {
      if (isRead) this.#read(isLease ? this.#leaseReader : this.#reader, done);
      else this.#write(this.#command(), this.#timeout, done);
    }
  }

  /** Writes the last key until that succeeds, then closes the session. */
  #finish(): void {
    const command = { kind: 'put', key: DONE_KEY, value: doneValue(this.#number, this.#clients) } as const;
    this.#write(command, Number.POSITIVE_INFINITY, (isApplied) => {
      if (isApplied) this.#proposer.close(this.#connection.errors.closed(), () => {});
      else this.#world.after(1, () => this.#finish());
    });
  }

  #write(command: KeyValueCommand, timeout: number, done: (isApplied: boolean) => void): void {
    const named: NamedCommand = { ...command, name: `${this.#number}.${++this.#commands}` };
    const onResult = (result: unknown): void => {
      const { kind } = result as KeyValueResult;
      if (kind !== RESULT_KINDS[command.kind])
        throw new Error(`The ${command.kind} ${named.name} got a '${kind}' result.`);
      if (command.kind === 'put') this.#saw.set(command.key, command.value);
      this.#world.completed();
      done(true);
    };
    this.#proposer.submit(named, { timeout }, onResult, (error) => {
      if (!isTroupeError(error, 'TROUPE_RAFT_OUTCOME_UNKNOWN') && 'value' in command)
        this.#notApplied.add(command.value);
      done(false);
    });
  }

  #read(reader: RaftReader, done: () => void): void {
    const key = drawKey(this.#world);
    reader.submit(
      { kind: 'ask', query: { kind: 'get', key } },
      { timeout: READ_TICKS },
      (answer) => {
        const { entry } = answerOf(answer, this.#connection.errors) as Extract<KeyValueAnswer, { kind: 'entry' }>;
        const value = entry?.value ?? null;
        if (this.#notApplied.has(value))
          throw new Error(`${value} was read, but its write was reported as not applied.`);
        this.#saw.set(key, value);
        this.#world.completed();
        done();
      },
      done,
    );
  }

  #command(): KeyValueCommand {
    const key = drawKey(this.#world);
    const value = `${this.#number}.${this.#commands + 1}`;
    switch (this.#world.choose('command', 6)) {
      case 1:
      case 2: {
        const saw = this.#saw.get(key) ?? null;
        return { kind: 'compare-and-set', key, expected: saw === null ? { revision: 0 } : { value: saw }, value };
      }
      case 3:
        return { kind: 'delete', key };
      default:
        return { kind: 'put', key, value };
    }
  }
}

/** Reads by lease, often. It stays with a deposed leader for as long as that leader answers. */
function readByLease(world: ClientWorld<Raft>, usage: Usage): void {
  const reader = new SimulatedRaftClient(world).reader('lease');
  const later = (): void => world.after(1 + world.choose('reader waits', READER_TICKS_MAX), read);
  const read = (): void => {
    if (world.now >= usage.endsAt) return;
    reader.submit(
      { kind: 'ask', query: { kind: 'get', key: drawKey(world) } },
      { timeout: LEASE_READ_TICKS },
      later,
      later,
    );
  };
  later();
}

function drawKey(world: ClientWorld<Raft>): string {
  return KEYS[world.choose('key', KEYS.length)] as string;
}
