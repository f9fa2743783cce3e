/** A real client whose members are slow, fail, disagree and change. Each step runs some calls to their end. */

import { createRing, DhtClient, type Operation } from '@troupe/dht';
import type { NodeId } from '@troupe/protocol';
import { changeRing, settleRing } from '../../../../packages/protocols/dht/src/core/ring/ring.ts';
import { damaged } from '../reference/damage.ts';
import { count, failed, INVALID, MEMORY_FULL, PARTITIONED, rejectionOf, UNKNOWN } from '../reference/grammar.ts';
import { drawOptions, drawQuorums } from '../reference/quorums.ts';
import { attempt, expect, type Model, modelSimulation, type Run } from '../run.ts';
import { checkHealthyTurn, checkRetrySizes } from './batching.ts';
import { checkCall, checkStamps, readsFirst } from './evidence.ts';
import { type Call, Peers, PROPERTIES, RETRY_TICKS } from './peers.ts';

const IDS = [...'abcdefg'] as NodeId[];
/** Long enough for the client to forget the failures of members. */
const REST_TICKS = 100 * RETRY_TICKS;

class Client implements Model {
  readonly #run: Run;
  readonly #peers: Peers;
  readonly #client: DhtClient;

  constructor(run: Run) {
    const n = run.pick('replicas', [3, 3, 2, 1]);
    const conflicts = run.pick('conflicts', ['last-writer', 'last-writer', 'siblings']);
    const layout = { store: 'model', n, conflicts, partitions: 3, points: 4, strongPrefixes: ['strong'] };
    const ring = createRing(layout, IDS.slice(0, run.pick('members', [3, 1, 2, 4, 7])));
    this.#run = run;
    this.#peers = new Peers(run, ring, drawQuorums(run, n), {
      preferred: run.pick('preferred member', [undefined, IDS[0], IDS[2]]),
      partitionStrategy: run.pick('partition strategy', ['continue', 'wait']),
      waitTicks: run.pick('wait', [3 * RETRY_TICKS, undefined]),
      retryTicks: RETRY_TICKS,
    });
    this.#client = new DhtClient(ring, this.#peers.host, this.#peers.options);
  }

  step(): void {
    const [run, peers] = [this.#run, this.#peers];
    run.advance(run.pick('pause', [REST_TICKS, REST_TICKS, 1]));
    peers.log = [];
    peers.trouble = { faults: run.pick('faults', [0, 20, 50, 90]), delays: run.pick('delays', [0, 20, 60]) };
    if (run.oneIn(12, 'ring change')) this.#changeRing();
    if (!run.oneIn(4, 'episode')) this.#loneCall();
    else run.pick('episode', [this.#healthyTurn, this.#overlappingTurns, this.#localCalls]).call(this);
    expect(
      PROPERTIES.requests,
      'The session',
      [this.#client.token, this.#client.ring],
      [peers.token, peers.ringAt(run.now)],
    );
  }

  #loneCall(): void {
    this.#complete([this.#submit(this.#operation())]);
  }

  #healthyTurn(): void {
    const peers = this.#peers;
    this.#run.advance(REST_TICKS);
    peers.trouble = undefined;
    peers.learn(peers.ring);
    this.#client.adopt(peers.ring);
    const operations = this.#run.several(this.#run.pick('calls', [5, 20]), () => this.#operation());
    const calls = operations
      .filter((operation) => !readsFirst(peers, operation))
      .map((operation) => this.#submit(operation));
    this.#complete(calls);
    checkHealthyTurn(peers, calls);
  }

  #overlappingTurns(): void {
    const run = this.#run;
    const turns = run.several(4, () => {
      run.advance(run.pick('pause', [0, 100, 2_000]));
      return run.several(8, () => this.#submit(this.#operation()));
    });
    this.#complete(turns.flat());
    checkRetrySizes(this.#peers);
  }

  /** These calls reach no member. */
  #localCalls(): void {
    const [run, peers] = [this.#run, this.#peers];
    const token = run.pick(
      'token',
      damaged(run, peers.token).filter((each) => !(each > 2 ** 40)),
    );
    expect(
      PROPERTIES.results,
      'resume',
      attempt(() => this.#client.resume(token)),
      count(token) ? undefined : INVALID,
    );
    if (count(token)) peers.token = Math.max(peers.token, token);
    this.#client.adopt(run.pick('known ring', peers.rings).ring);
    const operation = run.pick('damage', damaged(run, this.#operation()));
    const code = rejectionOf(peers.ring.layout, operation);
    const { outcomes } = this.#submit(code === undefined ? { kind: 'get', key: 'strong' } : operation);
    run.advance();
    expect(
      PROPERTIES.results,
      'The results',
      outcomes.map(({ result }) => result),
      [code === undefined ? peers.resultOf('strong', 0) : failed(code)],
    );
    expect(PROPERTIES.requests, 'The number of requests', peers.log.length, 0);
  }

  #complete(calls: readonly Call[]): void {
    this.#run.advance();
    for (const call of calls) checkCall(this.#peers, call);
    checkStamps(this.#peers);
  }

  #submit(operation: Operation): Call {
    const run = this.#run;
    const abandonedAt = run.now + run.pick('timeout', [Infinity, Infinity, 300, 3_000, 100_000]);
    const call: Call = { operation, startedAt: run.now, abandonedAt, outcomes: [] };
    const isAbandoned = abandonedAt === Infinity ? undefined : () => run.now >= abandonedAt;
    this.#client.submit(
      operation,
      (result) => {
        run.reach(result.kind === 'failed' ? result.code : result.kind);
        call.outcomes.push({ result, at: run.now });
      },
      isAbandoned,
    );
    return call;
  }

  #operation(): Operation {
    const run = this.#run;
    const { n, conflicts } = this.#peers.ring.layout;
    const key = `${run.nextId()}`.padStart(8, 'k');
    const kind = run.pick('operation', ['get', 'put', 'get', 'put', 'delete']);
    const common = { key, context: run.pick('context', [undefined, []]), ...drawOptions(run, n) };
    if (kind !== 'put') return { kind, ...common };
    const value = key.padEnd(run.pick('value length', [8, 8, 24, 56, 3_000]), '.');
    const ttl = conflicts === 'last-writer' && run.oneIn(5, 'expires') ? 50 : undefined;
    return { kind, ...common, key: run.pick('key', [key, 'repeated']), value, ttl };
  }

  #changeRing(): void {
    const run = this.#run;
    const { ring } = this.#peers;
    const { id, since } = run.pick('member', ring.members);
    const changed = changeRing(
      ring,
      run.pick('change', [
        { kind: 'join', store: 'model', member: { id: run.pick('member', IDS) } },
        { kind: run.pick('departure', ['leave', 'remove']), id },
        { kind: 'rejoin', id, since, incarnation: 1 },
      ]),
    );
    this.#peers.ring = 'kind' in changed || run.oneIn(3, 'settled') ? settleRing(ring) : changed;
  }
}

export default modelSimulation({
  name: 'dht:client',
  steps: 150,
  create: (run) => new Client(run),
  properties: Object.values(PROPERTIES),
  conditions: ['read', 'written', MEMORY_FULL, PARTITIONED, UNKNOWN],
});
