/**
 * The workload. Clients take locks through the shipped `Lease` and backends, and write to a guarded resource while they
 * hold them. When the faults end, each takes and releases one more lock.
 */

import {
  type Claim,
  type Fence,
  Lease,
  type LeaseHost,
  type LockBackend,
  type LockResult,
  type LockRules,
  type LockScheduler,
  type LockServer,
  quorumBackend,
  serverBackend,
} from '@troupe/lock';
import type { AnyShape, NodeId, TroupeError } from '@troupe/protocol';
import type { Raft } from '@troupe/raft';
import { SimulatedRaftClient } from '@troupe/raft/sim/client';
import type { ClientWorld } from '@troupe/sim';
import { type LockObserved, PROPERTIES } from './audit.ts';
import { Process } from './process.ts';

/** The parts of a client that injected bugs replace or wrap. */
export interface ClientParts {
  readonly rules: LockRules;
  readonly guard: () => { accepts(fence: Fence): boolean };
  readonly claimId: (client: string, number: number) => string;
  readonly scheduler: (scheduler: LockScheduler) => LockScheduler;
  readonly server: (server: LockServer) => LockServer;
  readonly backend: (backend: LockBackend) => LockBackend;
}

export const SAFETY_TICKS = 1_200;
export const SESSION_TICKS = 10_000;
const TTL = 150;
const REQUEST_TICKS = 200;
const ATTEMPT_TICKS = 40;

interface Holding {
  readonly lease: Lease;
  readonly process: Process;
  readonly clock: LockScheduler;
}

/** The state that the clients of a run share. */
interface Run {
  readonly world: ClientWorld<AnyShape>;
  readonly observed: LockObserved;
  readonly parts: ClientParts;
  readonly guard: ReturnType<ClientParts['guard']>;
  /** The grants whose clients have neither released them nor been notified of their loss. */
  readonly holdings: Set<Holding>;
  /** For each key, the last token, the number of grants, and the number of the last grant that wrote. */
  readonly keys: Map<string, { token: number; grants: number; writer: number }>;
  readonly wakers: Set<() => void>;
}

export function useLocks(world: ClientWorld<AnyShape>, observed: LockObserved, parts: ClientParts): void {
  const keys = new Map(['x', 'y'].map((key) => [key, { token: 0, grants: 0, writer: 0 }]));
  const run: Run = { world, observed, parts, guard: parts.guard(), holdings: new Set(), keys, wakers: new Set() };
  observed.unfinished = 2 + world.choose('clients', 3);
  for (let number = 1; number <= observed.unfinished; number++) new Client(run, `c${number}`).next();
}

class Client {
  readonly #run: Run;
  readonly #name: string;
  readonly #process: Process;
  readonly #host: LeaseHost;
  /** The claims that a server may have stored and for which no release has been sent, as `id at node`. */
  readonly #unreleased = new Set<string>();
  #claims = 0;

  constructor(run: Run, name: string) {
    const { rules, ...parts } = run.parts;
    this.#run = run;
    this.#name = name;
    this.#process = new Process(run.world, SAFETY_TICKS);
    const scheduler = parts.scheduler(this.#process.scheduler);
    const servers = run.world.nodes.map((node) => this.#audited(node, parts.server(this.#serverAt(node))));
    const backend =
      run.observed.backend === 'a quorum'
        ? quorumBackend({ servers, scheduler, serverTimeout: ATTEMPT_TICKS, rules })
        : serverBackend(servers[0] as LockServer);
    this.#host = { scheduler, backend: parts.backend(backend), requestTimeout: REQUEST_TICKS, rules };
  }

  next(): void {
    this.#process.after(1 + this.#process.choose('idle time', 40), () => this.#lock());
  }

  #lock(): void {
    const process = this.#process;
    const { observed, holdings, parts } = this.#run;
    const isLast = process.now >= SAFETY_TICKS;
    const timeout = [Number.POSITIVE_INFINITY, 0, 30, 200][isLast ? 0 : process.choose('timeout', 4)] as number;
    const key = process.choose('key', 5) === 1 ? 'y' : 'x';
    const claim: Claim = {
      key,
      id: parts.claimId(this.#name, ++this.#claims),
      ttl: TTL,
      details: this.#name,
      waits: timeout > 0,
    };
    const lease = new Lease(this.#host, claim, process.choose('no automatic renewal', 4) !== 1, {
      granted: () => this.#hold(holding, isLast),
      denied: (error) => {
        if (error === null) observed.reached.add('tryLock finds the lock taken');
        else
          observed.reached.add(
            error.code === 'TROUPE_LOCK_TIMEOUT' ? 'a wait times out' : 'the backend is unavailable',
          );
        this.next();
      },
      lost: (error) => {
        holdings.delete(holding);
        observed.reached.add('a holder loses its lock');
        this.#checkLoss(lease, error);
      },
      finished() {},
    });
    const holding: Holding = { lease, process, clock: this.#host.scheduler };
    lease.start(claim.waits ? timeout : Number.POSITIVE_INFINITY);
  }

  #hold(holding: Holding, isLast: boolean): void {
    const { lease, process } = holding;
    const { observed, holdings } = this.#run;
    const grant = this.#checkGrant(holding);
    const grantedAt = process.now;
    let steps = process.choose('long critical section', 4) === 1 ? 10 : 1;
    const step = (): void => {
      if (lease.check()) {
        if (process.now - grantedAt > TTL) observed.reached.add('a lock is held for longer than its TTL');
        // The check cannot protect the write, which may be delayed for any time.
        this.#run.world.after(process.delay(), () => this.#write(lease, grant));
        if (process.choose('manual renewal', 8) === 1) lease.renew(() => {});
        if (steps-- > 0) return process.after(1 + process.choose('work', 50), step);
      }
      holdings.delete(holding);
      lease.release((error) => {
        if (error !== null) this.#checkLoss(lease, error);
        if (error !== null || !isLast) return this.next();
        observed.unfinished--;
        for (const left of this.#unreleased) this.#violate(PROPERTIES.cleanup, `${left} is never released`);
      });
    };
    step();
  }

  /** Checks a grant against the other holders and earlier tokens, and returns its number. */
  #checkGrant(holding: Holding): number {
    const { observed, holdings, keys, world } = this.#run;
    const { claim, token } = holding.lease;
    for (const { lease, process, clock } of holdings) {
      if (lease.claim.key !== claim.key) continue;
      const overlap = `${claim.id} was granted while ${lease.claim.id} held ${claim.key}`;
      if (clock.now() < lease.validUntil) this.#violate(PROPERTIES.exclusion, overlap);
      else if (process.pausedUntil < world.now) this.#violate(PROPERTIES.notification, overlap);
      else observed.reached.add('a paused holder is overtaken');
    }
    holdings.add(holding);
    world.completed();
    observed.reached.add(`${observed.backend} grants a lock`);
    const last = keys.get(claim.key) as { token: number; grants: number };
    if (token <= last.token) this.#violate(PROPERTIES.tokens, `${claim.id} got ${token} after ${last.token}`);
    last.token = token;
    return ++last.grants;
  }

  /** No simulated server forgets a lock, so only time can end one. */
  #checkLoss({ validUntil, claim }: Lease, error: TroupeError): void {
    if (error.code === 'TROUPE_LOCK_LOST' && this.#host.scheduler.now() < validUntil - 1)
      this.#violate(PROPERTIES.loss, `${claim.id}: ${error.message}`);
  }

  #write({ claim: { key, id }, token }: Lease, grant: number): void {
    const { guard, keys, observed } = this.#run;
    if (!guard.accepts({ key, token })) return void observed.reached.add('the guard rejects a stale token');
    const last = keys.get(key) as { writer: number };
    if (grant < last.writer) this.#violate(PROPERTIES.fencing, `${id} wrote after a later holder`);
    last.writer = grant;
  }

  #serverAt(node: NodeId): LockServer {
    const process = this.#process;
    if (this.#run.observed.backend !== 'a Raft group') {
      return {
        execute(command, done) {
          const cancel = process.scheduler.after(ATTEMPT_TICKS, () => finish({ kind: 'failed', error: undefined }));
          let finish: typeof done = (result) => {
            finish = () => {};
            cancel();
            done(result);
          };
          process.request(node, command, (result) => finish(result as LockResult));
        },
      };
    }
    const connection = new SimulatedRaftClient(process as unknown as ClientWorld<Raft>);
    const proposer = connection.proposer({ commandBytesMax: 1 << 10, sessionLifetime: SESSION_TICKS });
    return {
      execute: (command, done) =>
        proposer.submit(
          command,
          { timeout: REQUEST_TICKS / 2 },
          (result) => done(result as LockResult),
          (error) => done({ kind: 'failed', error }),
        ),
    };
  }

  /** Tracks unreleased claims, and wakes every waiting claim after a release, whether or not it is the next. */
  #audited(node: NodeId, server: LockServer): LockServer {
    const { wakers } = this.#run;
    return {
      execute: (command, done) => {
        const entry = command.kind === 'info' ? '' : `${command.id} at ${node}`;
        if (command.kind === 'acquire') this.#unreleased.add(entry);
        if (command.kind === 'release') this.#unreleased.delete(entry);
        server.execute(command, (result) => {
          if (result.kind === 'busy' && command.kind === 'acquire' && !command.waits) this.#unreleased.delete(entry);
          if (result.kind === 'released') for (const wake of wakers) wake();
          done(result);
        });
      },
      watch: (_claim, wake) => {
        const notify = (): void => this.#process.after(this.#process.delay(), wake);
        wakers.add(notify);
        return () => void wakers.delete(notify);
      },
    };
  }

  #violate(property: string, message: string): void {
    const { violations } = this.#run.observed;
    if (!violations.has(property)) violations.set(property, message);
  }
}
