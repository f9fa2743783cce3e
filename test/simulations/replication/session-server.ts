/** A log with the real member machine, behind a network that loses, delays and rejects requests. */
import { type NodeId, type Ticks, TroupeError } from '@troupe/protocol';
import {
  type Attempt,
  isBlock,
  logMachine,
  type MemberAnswer,
  type ProposedEntry,
  sizeOfBlock,
} from '@troupe/replication';
import { ANSWERS_BYTES_MAX } from '@troupe/replication/internal';
import { plainFromBytes, plainSize, plainToBytes, type Sessions, type StateMachine } from '@troupe/state-machine';
import { ManualClock } from '../manual-clock.ts';
import type { Run } from '../model/run.ts';
import { ModelGroup, REPLICAS } from './model-group.ts';

export type Request = { readonly entries: readonly ProposedEntry[] } | { readonly queries: readonly unknown[] };
type Done = (attempt: Attempt<never[]>) => void;

export const SESSION_LIFETIME = 600;
export const ROUND_TRIP = 2;

export class SessionServer {
  readonly clock: ManualClock;
  readonly group: ModelGroup<Request, never[]>;
  readonly commandBytesMax: number;
  /** The kinds of the entries that were sent, and `read` for each request with queries. */
  readonly traffic: string[] = [];
  condition: 'healthy' | 'faulty' | 'leader hangs' | 'crashing' | 'overloaded' = 'healthy';
  inFlight = 0;
  readonly #run: Run;
  readonly #machine: ReturnType<typeof logMachine>;
  #running: ReturnType<ReturnType<typeof logMachine>['create']>;
  #index = 0;
  #term = 0;

  constructor(run: Run, methods: Pick<StateMachine<unknown, never, never, unknown, unknown>, 'apply' | 'query'>) {
    const machine = { create: () => null, snapshot: plainToBytes, restore: plainFromBytes, ...methods };
    const sessions = { lifetimeTicks: SESSION_LIFETIME as Ticks, repliesMax: run.deal('replies', [4, 999, 999]) };
    this.#run = run;
    this.clock = new ManualClock(run.choose);
    this.commandBytesMax = run.deal('command limit', [500, 4_000, 100_000]);
    this.#machine = logMachine(machine, sessions, (_message, cause) => cause);
    this.#running = this.#machine.create();
    this.group = new ModelGroup(this.clock, (to, request, timeout, done) => this.#receive(to, request, timeout, done));
  }

  get sessions(): Sessions<unknown, unknown>['sessions'] {
    return (this.#running.state as () => { inner: Sessions<unknown, unknown> })().inner.sessions;
  }

  /** A replica takes over, with a copy of the state. */
  elect(): void {
    this.#running = this.#machine.restore(this.#machine.snapshot(this.#running));
    this.group.reportLeader(this.#run.pick('leader', REPLICAS), ++this.#term);
  }

  commit(entries: readonly { readonly data: unknown }[]): never[] {
    const commands = entries.map(({ data }) => ({ data, index: ++this.#index, time: this.clock.now() }));
    const result = this.#machine.apply(this.#running, { kind: 'apply', commands } as never, true);
    return (result as { results: unknown }).results as never[];
  }

  #answer(queries: readonly unknown[]): never[] {
    const result = this.#machine.apply(this.#running, { kind: 'query', queries }, true);
    const answers = (result as { answers: unknown }).answers as MemberAnswer<unknown>[];
    let bytes = 0;
    for (const [at, answer] of answers.entries()) {
      const isDeferred = bytes >= ANSWERS_BYTES_MAX.value && (queries[at] as { mayWait: boolean }).mayWait;
      this.#run.expect('whether a query is deferred', answer.kind === 'put-off', isDeferred);
      bytes += plainSize(answer) ?? 0;
    }
    return answers as never[];
  }

  #inspect(entries: readonly ProposedEntry[]): void {
    this.#run.expect('whether a request is empty', entries.length === 0, false);
    for (const { data, bytes } of entries) {
      this.traffic.push(isBlock(data) ? 'block' : (data as { kind: string }).kind);
      if (!isBlock(data)) continue;
      this.#run.expect(
        'the size of a block',
        [bytes, sizeOfBlock(data) <= this.commandBytesMax],
        [Buffer.byteLength(data), true],
      );
      this.#run.expect('whether a block has only a header', typeof data !== 'string' && bytes === 16, false);
    }
  }

  #receive(to: NodeId, request: Request, timeout: number, done: Done): void {
    const [run, { clock, condition }] = [this.#run, this];
    if ('entries' in request) this.#inspect(request.entries);
    else this.traffic.push('read');
    if (condition === 'overloaded' && 'queries' in request)
      return void clock.after(1, () =>
        done({ kind: 'answered', reply: request.queries.map(() => ({ kind: 'put-off' }) as never) }),
      );
    const fault =
      condition === 'faulty' && run.pick('fault', ['', '', '', 'rejected', 'no reply', 'late', 'slow', 'incomplete']);
    let isOver = false;
    const finish: Done = (attempt) => {
      if (isOver) return;
      isOver = true;
      this.inFlight--;
      cancelTimeout();
      done(attempt);
    };
    const fail = (mayBeDone: boolean, cause: unknown = { reason: 'down' }): void =>
      finish({ kind: 'failed', cause, mayBeDone, leader: null });
    const cancelTimeout = clock.after(Math.min(timeout, fault ? 80 : 400), () => fail(true));
    this.inFlight++;
    if (condition === 'leader hangs' && ('entries' in request || to === this.group.leader)) return;
    clock.after(fault === 'late' ? run.pick('delay', [30, 100, 200]) : 1, () => {
      const data = { node: to, wasInFlight: true, reason: 'it exited' };
      if (condition === 'crashing' && 'queries' in request)
        return fail(true, new TroupeError('TROUPE_NODE_DOWN', 'The node is down.', { data }));
      if (fault === 'rejected') return fail(false);
      const reply = 'entries' in request ? this.commit(request.entries) : this.#answer(request.queries);
      if (fault === 'incomplete') reply.pop();
      if (fault !== 'no reply') clock.after(fault === 'slow' ? 50 : 1, () => finish({ kind: 'answered', reply }));
    });
  }
}
