/** One `RecordKeeper`, as Raft, the DHT and PBFT's parties drive it: with any order of reports, and overlapping calls. */
import type { HeldPeers } from '@troupe/actors/internal';
import type { NodeId } from '@troupe/protocol';
import { RecordKeeper, type RecordOptions, type RecordReport, type ReportChannel } from '@troupe/service-kit/internal';
import { codeOf } from '../../model/run.ts';
import type { LightProcess } from '../light-process.ts';
import { CODES, NAMES, type Site } from '../site.ts';
import { MemberStore, OUTDATED, type Stamp } from './member-store.ts';
import { GATE_ATTEMPTS } from './record-cluster.ts';
import { GROUP, OTHER_MACHINE } from './service.ts';
import { SETTLE_TICKS, STAMP_INTERVAL } from './thread-records.ts';

const [SELF, ...PEERS] = NAMES;
const STOP_TICKS = 40;

function createKeeper({ host }: LightProcess, options: RecordOptions, isInMemory = false): RecordKeeper {
  return new RecordKeeper(host, {
    ...GROUP,
    placement: { members: NAMES.slice(0, 3), isClustered: options.direct !== undefined },
    locate: (self) => (isInMemory ? null : { path: `/data/${self}`, cluster: GROUP.group, self }),
    errors: CODES,
    ...options,
  });
}

export async function receiveReports(site: Site): Promise<void> {
  const receiver = new Receiver(site);
  await receiver.check();
  const startsAt = site.run.choose('start', 7);
  for (let step = 0; step < 12 && receiver.rejection === undefined; step++)
    await (step === startsAt ? receiver.start() : receiver.receive());
}

class Receiver {
  rejection: string | undefined;
  readonly #site: Site;
  readonly #keeper: RecordKeeper;
  readonly #faults: number;
  readonly #origin: string | undefined;
  readonly #machine: string | undefined;
  readonly #reports = new Map<NodeId, RecordReport>();
  readonly #stamps = new Map<NodeId, Stamp>();
  readonly #compared = new Set<NodeId>();
  #gate: HeldPeers['gate'] | undefined;
  #hasMetGroup = false;
  #member: 'new' | 'running' | 'stopped' = 'new';

  constructor(site: Site) {
    const { run } = site;
    const channel: ReportChannel = {
      forgetProcesses() {},
      watch: () => () => {},
      exchange: async (_report, _timeout, listener, only) => {
        run.expect('a request that confirms an authenticated report', only, undefined);
        for (const [id, report] of this.#reports) listener(id, { ...report });
        return true;
      },
    };
    this.#site = site;
    this.#faults = run.pick('faults', [0, 0, 1]);
    this.#origin = run.oneIn(6, 'no origin') ? undefined : 'origin';
    this.#machine = run.pick('machine', ['v1', 'v1', undefined]);
    this.#keeper = createKeeper(site.launch(), {
      faults: this.#faults,
      direct: { self: SELF, channel },
      machine: this.#machine === undefined ? undefined : { version: this.#machine, code: OTHER_MACHINE },
    });
  }

  async check(): Promise<void> {
    await new MemberStore(this.#site.run, this.#site.drive(), SELF).create(this.#origin);
    await this.#keeper.check([SELF]);
    this.#gate = (await this.#keeper.holdPeers(SELF)).heldPeers?.gate;
  }

  async start(): Promise<void> {
    this.#site.note('the member starts');
    this.#member = 'running';
    await this.#keeper.started(SELF, {
      stop: () => this.#site.sleep(STOP_TICKS).then(() => (this.#member = 'stopped')),
    });
    await this.#site.sleep(STOP_TICKS);
    this.#expectVerdict();
  }

  async receive(): Promise<void> {
    const [site, { run }, report] = [this.#site, this.#site, this.#drawReport()];
    const { self: id, origin, running } = report;
    site.note('a report', report);
    // The last peer has joined later, which a group that may lie does not allow.
    const isTaken = this.#faults === 0 || id !== PEERS.at(-1);
    if (isTaken) this.#reports.set(id, report);
    await this.#keeper.receive(report);
    this.#expectVerdict();
    if (isTaken && !this.#isForeign(report)) {
      this.#hasMetGroup ||= origin !== undefined;
      if (origin ?? running) this.#compared.add(id);
      const [known, last] = [this.#stamps.get(id), running?.runs[0]];
      const follows =
        !known || known.count <= (running?.base ?? 0) || (known.run === last?.run && known.count < last.count);
      if (last && follows) this.#stamps.set(id, last);
    }
    run.expect('the remembered stamps', new Map(this.#keeper.report.progress), this.#stamps);
    for (const attempts of this.#gate ? [1, GATE_ATTEMPTS] : []) {
      const isOpen = this.#compared.has(id) || (attempts === GATE_ATTEMPTS && !this.#isForeign(report));
      run.expect('the gate', await this.#gate?.ask.isOpen({ id, attempts }), isOpen && this.rejection === undefined);
    }
    await this.#expectHealth();
    await this.#expectAdmission();
  }

  #drawReport(): RecordReport {
    const { run } = this.#site;
    const base = run.choose('base', 4);
    const last = {
      run: run.pick('run', ['x', 'y'.repeat(64)]),
      count: base + 1 + run.choose('stamps', 3),
      position: run.nextId(),
    };
    const own = run.oneIn(8, 'witness') ? last : this.#keeper.report.running?.runs[0];
    return {
      self: run.pick('sender', PEERS),
      origin: run.pick('origin', ['origin', 'origin', 'foreign', undefined]),
      machine: run.pick('machine', ['v1', 'v1', 'v2', undefined]),
      progress: own ? [[SELF, own]] : [],
      intents: [],
      running: run.oneIn(3, 'starting') ? undefined : { base, runs: run.oneIn(6, 'no stamp') ? [] : [last] },
    };
  }

  #isForeign({ origin }: RecordReport): boolean {
    return origin === 'foreign' && this.#origin !== undefined;
  }

  #expectVerdict(): void {
    const [reports, isNew] = [[...this.#reports.values()], this.#member === 'new'];
    const running = reports.filter((report) => report.running !== undefined);
    const foreign = running.filter((report) => this.#isForeign(report)).length;
    // The member's own stamp has the position 0.
    const witnesses = reports.filter((report) => !this.#isForeign(report) && report.progress[0]?.[1].position);
    if (witnesses.length > this.#faults && (this.#origin !== undefined || !isNew)) this.rejection = OUTDATED;
    if (foreign > Math.max(this.#faults, running.length - foreign + Number(!isNew && this.#hasMetGroup)))
      this.rejection = CODES.foreign;
    const found = [this.#keeper.rejectionOf(SELF)?.code, this.#member === 'stopped', this.#keeper.lacksStamp(SELF)];
    this.#site.run.expect('the verdict', found, [
      this.rejection,
      !isNew && this.rejection !== undefined,
      witnesses.length > this.#faults,
    ]);
  }

  /** A process may add a member unless only other machines run, apart from those of processes that may lie. */
  async #expectAdmission(): Promise<void> {
    const machines = [...this.#reports.values()].flatMap(({ running, machine }) => (running && machine) ?? []);
    const same = machines.filter((machine) => machine === this.#machine).length;
    const differs = this.#machine !== undefined && same <= this.#faults && machines.length - same > this.#faults;
    this.#site.run.expect(
      'an admission',
      await this.#keeper.mustAdmit().catch(codeOf),
      differs ? OTHER_MACHINE : undefined,
    );
  }

  async #expectHealth(): Promise<void> {
    const [{ run }, isRunning] = [this.#site, this.#member === 'running'];
    const ids: readonly NodeId[] = run.pick('view', [NAMES, NAMES, PEERS]);
    const machines = [...this.#reports.values()].map(({ running, machine }) => running && machine);
    const differ = new Set([...machines, isRunning && this.#machine].filter(Boolean)).size > 1;
    const { problem } = await this.#keeper.complete({ isClustered: true, members: ids.map((id) => ({ id })) }, 100);
    const expected = isRunning && !ids.includes(SELF) ? 'removed' : differ ? 'different machines' : undefined;
    run.expect('the problem', problem?.match(/removed|different machines/)?.[0], expected);
  }
}

/** Members on threads stop in the middle of a start or a stamp. Their stores may then be moved, or opened by another start. */
export async function interruptKeeper(site: Site): Promise<void> {
  const [{ run }, members] = [site, NAMES.slice(0, 3)];
  const [process, isInMemory] = [site.launch(run.pick('process', [undefined, SELF])), run.oneIn(4, 'in memory')];
  const keeper = createKeeper(process, {}, isInMemory);
  const stopped = new Set<string | undefined>();
  process.onDisk = (method, path) =>
    run.expect(
      `whether ${path} is written after a stop`,
      method !== 'readFile' && stopped.has(path.split('/')[2]),
      false,
    );
  for (const self of members) await new MemberStore(run, site.drive(), self).create('origin');
  await keeper.check(members);
  await keeper.created(SELF);
  const member = {
    stop: async () => {},
    position: () => site.sleep(run.choose('answer', 10)).then(() => run.nextId()),
  };
  const count = run.pick('members', [1, 3, 3]);
  const starting = Promise.all(members.slice(0, count).map((self) => keeper.started(self, member)));
  const during = run.pick('stop during', ['start', 'stamp']);
  site.note('a keeper is closed', { during, count, isInMemory });
  if (during === 'stamp') {
    await starting;
    run.expect(
      'the problem on threads',
      (await keeper.complete({ isClustered: false, members: [] }, 100)).problem,
      undefined,
    );
    await site.sleep(STAMP_INTERVAL - STOP_TICKS);
  }
  await site.sleep(run.choose('delay', during === 'stamp' ? 2 * STOP_TICKS : 12));
  if (during === 'stamp' && run.oneIn(2, 'one stops first')) await keeper.stopped(SELF).then(() => stopped.add(SELF));
  await keeper.close();
  for (const self of members) stopped.add(self);
  await Promise.all([starting, site.sleep(SETTLE_TICKS)]);
  process.exit();
}
