/**
 * Checks what a handle promises. A command is applied at most once, in the order of the calls, and never after an error
 * that reports no effect. A linearizable read settles the unknown outcomes before it. Without faults, every
 * call succeeds without a pause.
 */
import type { TroupeError } from '@troupe/protocol';
import { answerOf, Proposer, Reader } from '@troupe/replication';
import { plainSize } from '@troupe/state-machine';
import { attempt } from '../episodes.ts';
import { newValue } from '../model/groups/subject.ts';
import type { Run } from '../model/run.ts';
import { unstorableValue } from './encodings.ts';
import { ERRORS, kindOf } from './model-group.ts';
import { type Request, ROUND_TRIP, SESSION_LIFETIME, SessionServer } from './session-server.ts';

interface Call {
  readonly input: unknown;
  readonly result: unknown;
  /** The commands whose outcome a read must settle. */
  readonly settles?: readonly Call[];
  isApplied?: boolean;
  isFinal?: boolean;
  outcome?: string;
  error?: TroupeError;
}

const ENVELOPE_BYTES = 64;
const WITH_EFFECT = ['ok', 'resultMalformed'];

const idOf = (input: unknown): number => Number.parseInt(Array.isArray(input) ? input[0] : input, 10);

export class SessionEpisode {
  readonly #run: Run;
  readonly #server: SessionServer;
  readonly #proposer: Proposer<Request, never[]>;
  readonly #readers: Reader<Request, never[]>[];
  readonly #dropsIdleSession: boolean;
  readonly #calls = new Map<number, Call>();
  #pending = 0;
  #lastApplied = -1;

  constructor(run: Run) {
    this.#run = run;
    this.#server = new SessionServer(run, {
      apply: (_state, command) => {
        const call = this.#callOf(command);
        run.expect(`whether a command (${call.outcome}) is applied again or too late`, !!call.isFinal, false);
        const isLate = idOf(command) < this.#lastApplied;
        run.expect('whether a command is applied after a later one', isLate, false);
        this.#lastApplied = Math.max(this.#lastApplied, idOf(command));
        call.isApplied = call.isFinal = true;
        return call.result;
      },
      query: (_state, query) => {
        const { settles = [], result } = this.#callOf(query);
        for (const call of settles) call.isFinal = true;
        if (result instanceof Error) throw result;
        return result;
      },
    });
    const { group, commandBytesMax } = this.#server;
    const dropsIdleSession = (this.#dropsIdleSession = run.deal('drops idle session', [false, true]));
    this.#proposer = new Proposer(
      group,
      { definedBy: 'the model', requestOf: (entries) => ({ entries }), resultsIn: (reply) => reply },
      { commandBytesMax, sessionLifetime: SESSION_LIFETIME, dropsIdleSession },
    );
    this.#readers = [false, true].map(
      (isForAnyMember) =>
        new Reader(group, { isForAnyMember, requestOf: (queries) => ({ queries }), answersIn: (reply) => reply }),
    );
  }

  play(): void {
    const phases = [this.#work, this.#suffer, this.#suffer, this.#idle, this.#hang, this.#starve, this.#expire];
    if (!this.#run.oneIn(5, 'unused')) {
      this.#recover();
      this.#run.several(8, () => {
        this.#run.deal('phase', phases).call(this);
        this.#recover();
      });
    }
    this.#close();
  }

  #callOf(input: unknown): Call {
    const call = this.#calls.get(idOf(input)) as Call;
    this.#run.expect('the input of the machine', input, call.input);
    return call;
  }

  /** Returns the callback for the end of a call. */
  #track(id: number, call: Call, expected: string): (result: unknown, error?: unknown) => void {
    this.#calls.set(id, call);
    this.#pending++;
    const isHealthy = this.#server.condition === 'healthy';
    return (result, error) => {
      const outcome = error === undefined ? 'ok' : kindOf(error);
      this.#run.expect('the earlier outcome of a call', call.outcome, undefined);
      Object.assign(call, { outcome, error });
      this.#pending--;
      if (isHealthy || !['outcomeUnknown', 'noLeader', 'overloaded', 'closed'].includes(outcome))
        this.#run.expect('the outcome of a call', outcome, expected);
      if (outcome === 'ok')
        this.#run.expect('a result', result, call.result instanceof Error ? 'TROUPE_queryFailed' : call.result);
      if (outcome === 'outcomeUnknown' || call.settles) return;
      this.#run.expect(`whether a command is applied (${outcome})`, !!call.isApplied, WITH_EFFECT.includes(outcome));
      call.isFinal = true;
    };
  }

  #write(timeout = 5_000, form = 'text', returnsNumber = true): Call {
    const [run, id, { commandBytesMax }] = [this.#run, this.#run.nextId(), this.#server];
    const fitting = commandBytesMax - ENVELOPE_BYTES - 8;
    const inputs: Record<string, () => unknown> = {
      text: () => `${id}`.padEnd(run.pick('length', [0, 128, 129]), run.pick('character', [...'....\0\u20ac'])),
      list: () => [id, { size: new Uint8Array(run.pick('length', [0, commandBytesMax / 4])) }],
      'at the limit': () => `${id}`.padEnd(fitting + run.choose('excess', 2), '.'),
      'large when encoded': () => `${id}`.padEnd(fitting, '\u20ac'),
    };
    const input = inputs[form]?.();
    const result = returnsNumber ? id : run.pick('result', [id, newValue(run), `${id}`, undefined, Date]);
    const isLarge = form === 'large when encoded' || (plainSize(input) as number) + ENVELOPE_BYTES > commandBytesMax;
    const call = { input: Array.isArray(input) ? [...input] : input, result };
    const end = this.#track(id, call, isLarge ? 'commandTooLarge' : result === Date ? 'resultMalformed' : 'ok');
    this.#proposer.submit(input, { timeout }, end, (error) => end(undefined, error));
    if (Array.isArray(input)) input.push('a later change');
    return call;
  }

  #read(timeout = 5_000, isStale = false): Call {
    const [run, id] = [this.#run, this.#run.nextId()];
    const settles = isStale ? [] : [...this.#calls.values()].filter(({ outcome }) => outcome === 'outcomeUnknown');
    const result = run.oneIn(8, 'query throws') ? new Error() : '.'.repeat(run.pick('answer', [0, 600, 600_000]));
    const call = { input: [id], result, settles };
    const end = this.#track(id, call, 'ok');
    this.#readers[Number(isStale)]?.submit(
      { kind: 'ask', query: [id], mayWait: !run.oneIn(3, 'urgent') },
      { timeout },
      (answer) => end(attempt(() => answerOf(answer, ERRORS))),
      (error) => end(undefined, error),
    );
    return call;
  }

  #burst(timeouts: readonly number[]): void {
    const run = this.#run;
    const forms = run.several(3, () =>
      run.pick('form', ['text', 'text', 'text', 'list', 'list', 'at the limit', 'large when encoded']),
    );
    const returnsNumbers = run.oneIn(2, 'numbers');
    run.several(7, () => this.#write(run.pick('timeout', timeouts), run.pick('form', forms), returnsNumbers));
    if (run.oneIn(2, 'reads')) run.several(4, () => this.#read(run.pick('timeout', timeouts), run.oneIn(4, 'stale')));
  }

  /** Waits for all calls, during which the client must never pause. */
  #complete(): void {
    const server = this.#server;
    for (server.clock.advance(0); this.#pending > 0 && server.inFlight > 0;) server.clock.advance(ROUND_TRIP);
    this.#run.expect('the calls that wait while nothing is in flight', this.#pending, 0);
  }

  #recover(): void {
    const server = this.#server;
    const wasHealthy = server.condition === 'healthy';
    server.condition = 'healthy';
    if (!wasHealthy) server.clock.advance(1_100);
    server.elect();
    this.#write();
    this.#read();
    this.#complete();
  }

  /** Invalid calls do not disturb the others. */
  #work(): void {
    const run = this.#run;
    for (let round = 0; round < 8; round++) {
      const [value, errors] = [unstorableValue(run), [] as Error[]];
      const reject = (error: unknown): void => void errors.push(error as Error);
      this.#write();
      this.#burst([5_000]);
      this.#proposer.submit(value, undefined, reject, reject);
      this.#proposer.submit('', { timeout: run.pick('invalid', [-1, NaN]) }, reject, reject);
      this.#readers[0]?.submit({ kind: 'ask', query: Array(65).fill('.'.repeat(1 << 20)) }, {}, reject, reject);
      // A command may exceed the limit before its invalid part is reached.
      const mayBeLarge = plainSize(value, this.#server.commandBytesMax - ENVELOPE_BYTES) !== null;
      const isLarge = mayBeLarge && kindOf(errors[0] as Error) === 'commandTooLarge';
      run.expect('invalid calls', errors.map(kindOf), [
        isLarge ? 'commandTooLarge' : 'commandMalformed',
        'OPTION_INVALID',
        'VALUE_REFUSED',
      ]);
      if (!isLarge) run.expect('whether the error has a path', /at command\b/.test(`${errors[0]}`), true);
      this.#complete();
      this.#server.clock.advance(SESSION_LIFETIME / 8);
    }
  }

  #suffer(): void {
    const [run, server] = [this.#run, this.#server];
    server.condition = 'faulty';
    for (let round = 0; round < 10; round++) {
      this.#burst([5, 5, 40, 300, 900]);
      server.clock.advance(run.pick('time', [1, 3, 25, 25, 60]));
      if (run.oneIn(4, 'election')) server.elect();
      if (run.oneIn(12, 'sessions expire')) server.sessions.clear();
    }
  }

  /** An idle session stays open and keeps no results, unless the client drops it and sends nothing. */
  #idle(): void {
    const [server, drops] = [this.#server, this.#dropsIdleSession];
    server.clock.advance(2 * SESSION_LIFETIME);
    server.commit([{ data: null }]);
    const kept = [...server.sessions.values()].map(({ replies }) => [...replies.all()]);
    this.#run.expect('the results in idle sessions', kept, drops ? [] : [[]]);
    if (drops) this.#run.expect('the timers of an idle client', server.clock.pendingTimers, 0);
    this.#write();
    this.#complete();
  }

  /** The replicas drop the session. The client finds out with a keep-alive or with its next commands. */
  #expire(): void {
    const [server, isIdle] = [this.#server, this.#run.oneIn(2, 'idle')];
    server.sessions.clear();
    server.clock.advance(isIdle ? 2 * SESSION_LIFETIME : 0);
    for (let left = 4; left > 0; left--, server.clock.advance(1)) this.#write();
    this.#complete();
  }

  /** Only stale reads succeed. */
  #hang(): void {
    const [run, server] = [this.#run, this.#server];
    server.condition = 'leader hangs';
    const write = this.#write(10);
    server.clock.advance(100);
    if (run.oneIn(2, 'reads')) {
      const [read, stale] = [this.#read(100), this.#read(1_000, true)];
      server.clock.advance(900);
      run.expect('reads without a leader', [/unsettled/.test(`${read.error}`), stale.outcome], [true, 'ok']);
    } else {
      server.condition = 'healthy';
      server.clock.advance(2 * SESSION_LIFETIME);
    }
    run.expect('a command without a leader', write.outcome, 'outcomeUnknown');
  }

  #starve(): void {
    this.#server.condition = 'overloaded';
    const deferred = this.#read(5);
    this.#server.clock.advance(150);
    this.#run.expect('a query that is always deferred', deferred.outcome, 'overloaded');
    this.#server.condition = 'crashing';
    const read = this.#read(5_000, this.#run.oneIn(2, 'stale'));
    this.#server.clock.advance(1_000);
    this.#run.expect('a query that crashes its replicas', read.outcome, 'noLeader');
  }

  #close(): void {
    const [run, server, wasUsed] = [this.#run, this.#server, this.#calls.size > 0];
    let closed = 0;
    server.condition = run.pick('condition', ['crashing', 'leader hangs']);
    this.#burst([5_000]);
    if (run.oneIn(2, 'sent')) server.clock.advance(1);
    server.traffic.length = 0;
    this.#proposer.close(ERRORS.closed(), () => closed++);
    for (const reader of this.#readers) reader.close(ERRORS.closed());
    run.expect('the calls that outlast the close', this.#pending, 0);
    server.clock.advance(5_000);
    run.expect(
      'the callbacks, timers and requests of a closed client',
      [closed, server.clock.pendingTimers, [...new Set(server.traffic)]],
      [1, 0, wasUsed ? ['close-session'] : []],
    );
  }
}
