/** Predicts `compareReplicas`, health and the log from the true states of replicas that diverge, lag and fail. */
import { Refusal, type System } from '@troupe/actors';
import { takeLogs } from '../episodes.ts';
import { codeOf, type Run } from '../model/run.ts';
import { FORMATS, type Format, machineOf, newShape, Probe, type State } from './faulty-machines.ts';
import { type Replica, Replicas, type Request } from './replica.ts';

const TIMEOUT = 2_000;
/** What can happen to a replica during a comparison, and a phrase of the reason for which it is then skipped. */
const TROUBLES = {
  'digest-expect': 'not answer',
  read: 'not answer',
  'digest-continue': 'not answer',
  old: 'earlier release',
  witness: 'no state',
  behind: 'behind',
  late: undefined,
  restores: 'installed',
  throws: 'threw: broken',
  'snapshot before': 'another snapshot',
  'snapshot during': 'another snapshot',
  backup: 'another snapshot',
};
type Trouble = keyof typeof TROUBLES;
const PHRASES = new RegExp(
  [...Object.values(TROUBLES).filter(Boolean), 'No other', 'not comparable', 'other bytes'].join('|'),
);

interface Member {
  readonly replica: Replica<State>;
  readonly probe: Probe;
  trouble?: Trouble | undefined;
  /** Equal for equal states. */
  truth?: string;
  problem?: string | undefined;
  mustStop?: boolean;
}

export class ComparisonEpisode {
  readonly #run: Run;
  readonly #format: Format;
  readonly #isLarge: boolean;
  readonly #group: Replicas<State>;
  readonly #members: Member[];
  #markerIndex: number | null = null;

  /** @param isLarge whether the snapshots are too large to be decoded */
  constructor(run: Run, system: System, isLarge: boolean) {
    const format = run.deal<Format>('format', isLarge ? ['plain', 'v8', 'json', 'paged'] : [...FORMATS, 'incremental']);
    const probes = Array.from({ length: isLarge ? 2 : run.pick('replicas', [2, 3, 3, 4, 5]) }, () => new Probe());
    const machines = probes.map((probe, rank) =>
      machineOf(format, probe, rank > 1 && run.oneIn(4, 'newer') ? '2' : '1'),
    );
    [this.#run, this.#format, this.#isLarge] = [run, format, isLarge];
    this.#group = new Replicas(run, system, machines);
    this.#members = this.#group.all.map((replica, rank) => ({ replica, probe: probes[rank] as Probe }));
  }

  async play(): Promise<void> {
    const run = this.#run;
    await this.#group.start();
    for (let round = this.#isLarge ? 1 : 5; round > 0; round--) await this.#round();
    run.expect('an invalid timeout', await this.#compare({ timeout: -1 }), 'TROUPE_OPTION_INVALID');
    await this.#group.stop();
    run.expect('a comparison on a closed handle', await this.#compare({}), 'TROUPE_SERVICE_CLOSED');
  }

  #compare(options: object): Promise<unknown> {
    const status = async () => new Map(this.#group.all.map(({ id }) => [id, null]));
    return this.#group.checks.compare(status, options).then(({ skipped, ...rest }) => {
      return { ...rest, skipped: new Map(Object.entries(skipped).map(([id, why]) => [id, PHRASES.exec(why)?.[0]])) };
    }, codeOf);
  }

  async #round(): Promise<void> {
    const [run, members, controller] = [this.#run, this.#members, new AbortController()];
    this.#diverge();
    const event = !this.#isLarge && run.oneIn(4, 'event') && run.deal('event', ['no leader', 'election', 'abort']);
    const leader = run.pick('leader', members);
    let rejections = event === 'election' ? 2 : event === 'no leader' ? Infinity : 0;
    for (const member of members)
      member.replica.intercept = (request) => {
        if (request.kind !== 'propose' || member !== leader || rejections-- > 0) return this.#disturb(member, request);
        this.#commitMarker(request.commands?.[0]?.data);
        if (event === 'abort') controller.abort();
        return { kind: 'committed' };
      };
    const isAbsent = ({ trouble }: Member): boolean => trouble === 'digest-expect' || trouble === 'read';
    const ready = members.filter(
      (member) => !isAbsent(member) && member.trouble !== 'old' && member.trouble !== 'witness',
    );
    const failure =
      event === 'no leader' || isAbsent(leader)
        ? 'TROUPE_SERVICE_UNAVAILABLE'
        : event === 'abort' && 'TROUPE_SERVICE_CANCELLED';
    const timeout = failure || members.some(({ trouble }) => trouble === 'behind') ? TIMEOUT / 4 : TIMEOUT;
    const result = await this.#compare({ timeout, signal: controller.signal });
    const wereEqual = members.filter(({ problem }) => problem === undefined);
    const subject = `a comparison of ${this.#format}: ${members.map(({ trouble }) => trouble)}`;
    run.expect(subject, result, (ready.length > 1 && failure) || this.#predict(ready));
    run.expect(
      'the logged differences',
      takeLogs(run, /replica differs/),
      wereEqual.filter(({ problem }) => problem).length,
    );
    const problems = (await this.#group.problems()).map((reason) =>
      reason.replace(/The member |has another state |\. Check.*deterministic/g, ''),
    );
    run.expect(
      'the problems',
      problems,
      members.flatMap(({ problem, trouble }) => (trouble !== 'old' && problem) || []),
    );
    run.expect('the logged stops', takeLogs(run, /member stops/), members.filter(({ mustStop }) => mustStop).length);
    run.expect(
      'the stopped replicas',
      members.map(({ replica }) => replica.isStopped),
      members.map(({ mustStop }) => mustStop === true),
    );
    for (const member of members) this.#repair(member);
  }

  /** Gives each replica a state and a trouble. */
  #diverge(): void {
    const [run, isLarge] = [this.#run, this.#isLarge];
    const steps = run.oneIn(6, 'several turns') ? 300 : 20;
    const shape = newShape(run, this.#format, isLarge || this.#format === 'opaque');
    for (const member of this.#members) {
      member.probe.isSnapshotIncomplete = !isLarge && run.oneIn(30, 'incomplete snapshot');
      if (member.probe.isSnapshotIncomplete) this.#restore(member);
      member.probe.isSnapshotIncomplete = false;
    }
    this.#group.write();
    this.#markerIndex = null;
    for (const [rank, member] of this.#members.entries()) {
      const [{ state }, variant] = [member.replica, isLarge ? rank : run.pick('variant', [0, 0, 0, 1, 1, 2])];
      state.value = shape(variant, (items) => (run.oneIn(2, 'reversed') ? items.reverse() : items));
      state.padding = '.'.repeat(isLarge ? 4 << 20 : 0);
      member.probe.steps = steps;
      member.truth = `${variant} ${state.marks}`;
      const troubles = Object.keys(TROUBLES).slice(this.#format === 'incremental' ? -5 : 0) as Trouble[];
      member.trouble = !isLarge && run.oneIn(4, 'trouble') ? run.deal('trouble', troubles) : undefined;
    }
  }

  #restore(member: Member): void {
    member.replica.restore(member.replica.snapshot());
    member.problem = undefined;
  }

  #disturb({ trouble, replica }: Member, { kind }: Request): unknown {
    if (trouble === kind) throw new Refusal('The replica is unreachable.');
    if (trouble === 'old' ? kind !== 'read' : trouble === 'witness' && kind === 'read') return { kind: 'rejected' };
    if (trouble === 'late' && kind === 'digest-continue' && replica.backlog) queueMicrotask(() => replica.catchUp());
    return undefined;
  }

  /** Writes continue after the marker, which may be committed twice. */
  #commitMarker(marker: unknown): void {
    for (const member of this.#members) {
      const { trouble, replica, probe } = member;
      probe.throws = trouble === 'throws';
      if (trouble === 'behind' || trouble === 'late') replica.backlog = [];
      if (trouble === 'restores') this.#restore(member);
      if (trouble === 'snapshot before') replica.execute({ kind: 'snapshot', goesOn: false });
      if (trouble === 'backup') replica.execute({ kind: 'query', queries: [{ kind: 'copy-begin', id: '' }] });
    }
    this.#markerIndex = this.#group.index + 1;
    this.#run.several(2, () => {
      this.#group.commit(marker);
      this.#group.write();
    });
    for (const { trouble, replica } of this.#members) if (trouble === 'snapshot during') replica.snapshot();
  }

  #repair(member: Member): void {
    const { trouble, replica, probe } = member;
    replica.isStopped = member.mustStop = false;
    probe.throws = false;
    replica.catchUp();
    if (trouble === 'snapshot before') replica.snapshot();
    if (trouble === 'backup') replica.execute({ kind: 'query', queries: [{ kind: 'copy-end', id: '' }] });
    this.#run.expect('the digests that remain open', probe.open, 0);
    if (this.#format === 'incremental') this.#run.expect('whether snapshots overlap', probe.openMax > 1, false);
  }

  #reasonToSkip({ trouble }: Member): string | undefined {
    const reason = trouble && TROUBLES[trouble];
    if (reason === 'another snapshot' && this.#format !== 'incremental') return undefined;
    return trouble === 'throws' && !['items', 'incremental', 'paged'].includes(this.#format) ? undefined : reason;
  }

  /** Returns the result of the comparison, and updates the members' problems. */
  #predict(ready: readonly Member[]): unknown {
    const [matching, differing, skipped] = [[] as string[], [] as string[], new Map<string, string>()];
    const large = this.#isLarge && this.#format;
    for (const member of this.#members) {
      const { id, machine } = member.replica;
      const peers = ready.filter(
        (each) => !this.#reasonToSkip(each) && each.replica.machine.version === machine.version,
      );
      const majority = [...Map.groupBy(peers, ({ truth }) => truth).values()].find(
        ({ length }) => length > peers.length / 2,
      );
      const isMatching = majority?.includes(member) === true;
      const reason =
        ((ready.length > 1 || !ready.includes(member)) && this.#reasonToSkip(member)) ||
        (peers.length < 2 && 'No other') ||
        (large === 'v8' && 'not comparable') ||
        (!isMatching && (large === 'json' || this.#format === 'opaque') && 'other bytes');
      if (reason) {
        skipped.set(id, reason);
        continue;
      }
      const others = peers.filter(({ truth }) => truth !== member.truth).map(({ replica }) => replica.id);
      const advice = majority ? 'then replace this member' : 'because no state has a majority';
      member.problem = isMatching
        ? undefined
        : `${id} than ${others.join(', ')} at index ${this.#markerIndex}, ${advice}.`;
      member.mustStop = 2 * others.length > this.#members.filter(({ trouble }) => trouble !== 'witness').length;
      (isMatching ? matching : differing).push(id);
    }
    const index = skipped.size < this.#members.length ? this.#markerIndex : null;
    return { group: this.#group.name, index, matching, differing, skipped };
  }
}
