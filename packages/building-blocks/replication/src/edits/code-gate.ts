/**
 * Keeps members with different code apart, also if they start at the same moment or on two sides of a partition.
 *
 * A member that starts exchanges no message with a peer until they have compared their fingerprints. Every quorum therefore has
 * one code. A member whose store names other code also waits for a majority with its own, and stops if it meets a member that
 * runs the previous code. Once a majority has accepted an edit, it is the members with the previous code that stop.
 */
import type { Context } from '@troupe/actors';
import { CoreProblems, isRevived } from '@troupe/actors/internal';
import { markFinal } from '@troupe/protocol/internal';
import {
  type Cancel,
  type ClientHost,
  clientHost,
  createError,
  findMembers,
  type GroupName,
} from '@troupe/service-kit';
import type { OpenStore } from '@troupe/service-kit/internal';
import { plainFromBytes, plainToBytes } from '@troupe/state-machine';
import { askCheck, type CheckedMember } from '../checks/check-messages.ts';
import { isReport, type VersionReport, type VersionRequest } from '../versions/version-report.ts';
import { type CodeClaim, describeConflict, editsBetween } from './code-claim.ts';
import { type Code, editedKeys, type ProgramCode } from './program-code.ts';

/** @internal A member's group, as its core knows it. */
export interface Peers {
  readonly name: GroupName;
  readonly self: string;
  /** Whether other processes run members. */
  readonly isClustered: boolean;
  /** The code of the thread that has spawned the member, by the path of each table. */
  readonly starterCode: Readonly<Record<string, Code>> | undefined;
  /** The members that form quorums. */
  voters(): readonly string[];
  /** How many members may lie. */
  faults?(): number;
}

/** @internal Returns what a member's argument tells about its group. */
export const peersIn = (
  protocol: string,
  start: {
    readonly group: string;
    readonly options: { readonly self: string };
    readonly peersKey?: string;
    readonly starterCode?: Peers['starterCode'];
  },
): Omit<Peers, 'voters'> => ({
  name: { protocol, group: start.group },
  self: start.options.self,
  isClustered: start.peersKey !== undefined,
  starterCode: start.starterCode,
});

interface Setup {
  readonly peers: Peers;
  readonly code: ProgramCode;
  readonly store: OpenStore | undefined;
  /** The names in `uses` that lead to a table. */
  readonly path: readonly string[];
  /** Whether the members of one process must compare too, to learn each other's `oldUpTo`. */
  readonly hasOldLog: boolean;
  readonly findsLocalPeers: boolean;
  claim(): CodeClaim;
  onPeer(claim: CodeClaim): void;
}

/** The code with which the member has last been part of its group. */
interface Stored {
  readonly format: number;
  readonly code: Code;
  readonly generation: number;
}

const FORMAT = 1;
const NO_CODE: CodeClaim = { running: null, latest: 1 };
/** A round waits for a peer only briefly, but a later reply still counts. @units milliseconds */
const TIMEOUT = { round: 1_000, reply: 30_000 } as const;
/** The pause between two rounds of requests doubles. @units milliseconds */
const PAUSE = { min: 5, max: 1_000 } as const;
/** A member reports nothing and keeps running for this long, so that `start` can reject first. @units milliseconds */
const GRACE = 3_000;

/** @internal */
export class CodeGate {
  /** See `CodeClaim.generation`. */
  generation = 0;
  /** Absent if the member need not compare. See `Companion.excludes`. */
  readonly excludes: ((peer: string) => boolean) | undefined;
  readonly #ctx: Context;
  readonly #host: ClientHost;
  readonly #setup: Setup;
  readonly #name: string;
  readonly #problems: CoreProblems;
  readonly #stored: Stored | undefined;
  readonly #isEdited: boolean;
  readonly #startedAt: number;
  readonly #equal = new Map<string, CodeClaim>();
  readonly #differing = new Map<string, CodeClaim>();
  #pause = 0;
  /** Set from when a round is scheduled until it has ended. */
  #cancelRound: Cancel | undefined;
  #failure: string | undefined;
  #isStopped = false;

  constructor(ctx: Context, setup: Setup) {
    const { peers, code, store, path, hasOldLog, findsLocalPeers } = setup;
    this.#ctx = ctx;
    this.#host = clientHost(ctx);
    this.#setup = setup;
    this.#name = ['code', ...path].join('/');
    this.#problems = new CoreProblems(ctx);
    this.#startedAt = this.#host.now();
    const bytes = store?.()?.get(this.#name);
    const stored = bytes && (plainFromBytes(bytes) as Stored);
    this.#stored = stored?.format === FORMAT ? stored : undefined;
    this.#isEdited = editedKeys(code.all, this.#stored?.code).length > 0;
    // A thread that restarts loads the program's files again, and they may have changed since the other threads did.
    const differsFromStarter = editedKeys(code.all, peers.starterCode?.[path.join('/')]).length > 0;
    const mayDiffer =
      peers.isClustered || differsFromStarter || (findsLocalPeers && this.#isEdited && isRevived(ctx, false));
    if (!mayDiffer || (this.#stored !== undefined && !this.#isEdited)) this.#accept();
    if (!mayDiffer && !hasOldLog) return;
    this.excludes = (peer) => {
      if (this.#equal.has(peer) && !this.isWaiting) return false;
      this.#schedule();
      return true;
    };
    this.#schedule();
  }

  /** Whether the member has edited code, and no majority with that code yet. */
  get isWaiting(): boolean {
    return this.#isEdited && this.generation === 0;
  }

  /** Call it with each request for the member's report. @throws TROUPE_STATE_DIFFERS */
  onRequest({ from }: VersionRequest): void {
    if (from !== undefined && this.excludes !== undefined) this.#note(...from);
    if (this.#failure === undefined) return;
    const { log, name: member } = this.#ctx;
    log.error({ member, problem: this.#failure }, 'a member stops, because its group runs other code');
    throw markFinal(
      createError('TROUPE_STATE_DIFFERS', `The member ${member} has stopped. ${this.#failure}`, { member }),
    );
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelRound?.();
    this.#problems.clear();
  }

  #note(peer: string, claim: CodeClaim): void {
    const isEqual = editsBetween(this.#setup.claim(), claim).length === 0;
    (isEqual ? this.#differing : this.#equal).delete(peer);
    (isEqual ? this.#equal : this.#differing).set(peer, claim);
    if (isEqual) this.#setup.onPeer(claim);
    if (isEqual && this.#differing.size === 0 && !this.isWaiting) this.#problems.clear();
    if (isEqual && this.generation > 0 && this.#generationIn(this.#equal) > this.generation) this.#accept();
    if (!isEqual || this.generation === 0) this.#schedule();
  }

  /** Returns the highest generation that a correct member of these reports. */
  #generationIn(claims: ReadonlyMap<string, CodeClaim>): number {
    const generations = Array.from(claims.values(), ({ generation = 0 }) => generation);
    return generations.sort((a, b) => b - a)[this.#setup.peers.faults?.() ?? 0] ?? 0;
  }

  /** @param isConfirmed whether a majority has this code, which only then outranks the member's previous code */
  #accept(isConfirmed = true): void {
    const { code, store } = this.#setup;
    const own = isConfirmed ? (this.#stored?.generation ?? 0) + Number(this.#isEdited) : 0;
    this.generation = Math.max(1, own, this.#generationIn(this.#equal));
    const stored: Stored = { format: FORMAT, code: code.all, generation: this.generation };
    try {
      // It becomes durable with the member's next write.
      store?.()?.write({ values: { [this.#name]: plainToBytes(stored) } });
    } catch {
      // That write meets the same failure, and reports it.
    }
  }

  #schedule(): void {
    if (this.#cancelRound !== undefined || this.#isStopped) return;
    const end = (): void => {
      this.#cancelRound = undefined;
      if (this.generation === 0 || this.#differing.size > 0) this.#schedule();
    };
    // A round rejects only if the member stops meanwhile.
    this.#cancelRound = this.#host.after(this.#pause, () => void this.#round().then(end, end));
    this.#pause = Math.min(PAUSE.max, Math.max(PAUSE.min, 2 * this.#pause));
  }

  async #round(): Promise<void> {
    const { peers, path, claim } = this.#setup;
    const found = await findMembers<CheckedMember>(this.#host, peers.name);
    found.delete(peers.self as never);
    for (const peer of this.#differing.keys()) if (!found.has(peer as never)) this.#differing.delete(peer);
    const unanswered = new Set(found.keys());
    const asks = Array.from(found, async ([peer, ref]) => {
      if (this.#equal.has(peer) && this.generation > 0) return;
      const reply = await this.#ask(ref, [peers.self, claim()]);
      // A member that lacks this part answers with its status.
      const hasNoCode = path.length > 0 && reply !== undefined;
      const report = isReport(reply) ? reply : hasNoCode ? NO_CODE : undefined;
      if (report === undefined || this.#isStopped) return;
      unanswered.delete(peer);
      this.#note(peer, report);
    });
    const timeout = Promise.withResolvers<void>();
    const cancel = this.#host.after(TIMEOUT.round, timeout.resolve);
    await Promise.race([Promise.all(asks), timeout.promise]).finally(cancel);
    for (const peer of unanswered) this.#differing.delete(peer);
    if (!this.#isStopped) await this.#decide();
  }

  #ask(member: CheckedMember, from?: VersionRequest['from']): Promise<VersionReport | undefined> {
    const request = { kind: 'version', from, part: this.#setup.path.join('/') } as const;
    return askCheck<VersionReport, VersionRequest>(this.#host, member, request, { timeout: TIMEOUT.reply });
  }

  async #decide(): Promise<void> {
    const { peers, code, claim } = this.#setup;
    const isOutranked = this.#generationIn(this.#differing) > this.generation;
    const voters = peers.voters();
    const agreeing = voters.filter((id) => id === peers.self || this.#equal.has(id));
    const hasMajority = 2 * agreeing.length > voters.length;
    // A member that joins knows no voters yet, so it follows a peer that the group has accepted.
    const mayFollow = voters.length === 0 && this.#generationIn(this.#equal) > 0;
    if (this.generation === 0 && (hasMajority || mayFollow) && !isOutranked) this.#accept(hasMajority);
    if (this.#host.now() < this.#startedAt + GRACE) return;
    const [rival] = [...this.#differing].sort(([, a], [, b]) => (b.generation ?? 0) - (a.generation ?? 0));
    if (rival !== undefined && isOutranked) {
      this.#failure = describeConflict(code, claim(), rival).problem;
      // Only a request can make the member fail.
      return void (await this.#ask(this.#ctx.self as never));
    }
    const waiting = this.isWaiting ? 'has edited code, and waits for a majority of its group to start with it' : '';
    const problem = rival === undefined ? waiting : `has other code than ${rival[0]}, and exchanges nothing with it`;
    this.#problems.report(
      this.#name,
      problem && `The member ${this.#ctx.name} ${problem}. Deploy one build everywhere.`,
    );
  }
}
