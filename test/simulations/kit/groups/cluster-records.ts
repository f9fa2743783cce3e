/**
 * Operates a group across processes. Members write, stop in every way, are cut off, and return with other code or on
 * older, damaged and foreign stores. `RecordCluster` checks all processes after each operation.
 */
import type { NodeId } from '@troupe/protocol';
import { NAMES, type Site } from '../site.ts';
import { sendMalformedReports } from './malformed-reports.ts';
import { lastStamp, type MemberStore, MISTAKES, type Mistake, OUTDATED } from './member-store.ts';
import { type Peer, RecordCluster } from './record-cluster.ts';
import { RecordStart } from './record-start.ts';
import { addOtherGroups, type Options } from './service.ts';
import { SETTLE_TICKS, STAMP_INTERVAL } from './thread-records.ts';

/** Generous bounds for an exchange with an unreachable process, and for a stop on a disk that hangs. */
const EXCHANGE_MAX = 3_000;
const STOP_MAX = 10_000;
const INTENTS = ['expected', 'member', 'removed'] as const;

export async function keepRecordsInCluster(site: Site): Promise<void> {
  const operator = new ClusterOperator(site);
  await addOtherGroups(site);
  await operator.create();
  for (let left = 16; left > 0 && operator.isPredictable; left--) await operator.step();
}

class ClusterOperator {
  /** False after an event whose result depends on the order of the reports. */
  isPredictable = true;
  readonly #site: Site;
  readonly #options: Options;
  readonly #cluster: RecordCluster;

  constructor(site: Site) {
    const protocol = site.run.deal('protocol', [
      {},
      {},
      { olderCopies: { max: 3, catchesUp: false } },
      { olderCopies: { max: 1, catchesUp: true }, faults: 1, bootstraps: true, members: NAMES },
    ]);
    this.#site = site;
    this.#options = { members: NAMES.slice(0, 3), machine: 'v1', quorum: 0, ...protocol };
    this.#cluster = new RecordCluster(site, this.#options);
  }

  async create(): Promise<void> {
    for (const store of this.#cluster.stores.values()) {
      await store.create('origin');
      store.copy();
      await this.#cluster.reread(store.self);
    }
    for (const self of this.#options.members)
      await new RecordStart(this.#site, this.#cluster, self, this.#options).perform();
  }

  async step(): Promise<void> {
    const [{ run, isolated }, { up }] = [this.#site, this.#cluster];
    if (isolated !== undefined && run.oneIn(2, 'heal')) return await this.#heal();
    const self = run.pick('process', [NAMES[0], ...this.#options.members]);
    const peer = up.get(self);
    if (peer === undefined) return await this.#start(self);
    this.#storeOf(self).copy();
    const operations = [
      this.#restart,
      this.#restart,
      this.#restart,
      this.#restartAlone,
      this.#restartAlone,
      this.#stop,
      this.#write,
      this.#write,
      this.#decide,
      this.#decide,
      this.#idle,
    ];
    await run.deal('operation', operations).call(this, peer);
  }

  #storeOf(self: NodeId): MemberStore {
    return this.#cluster.stores.get(self) as MemberStore;
  }

  /** Only the first member ever has another origin, so the others define the group. */
  #drawMistake(self: NodeId): Mistake {
    const { run } = this.#site;
    const ofOrigins: Mistake[] = this.#options.bootstraps
      ? ['bootstrapped', 'bootstrapped', 'bootstrapped elsewhere', 'bootstrapped elsewhere']
      : ['foreign'];
    const hasOtherOrigin = self === NAMES[0] && !run.oneIn(3, 'same origin');
    return run.deal('mistake', hasOtherOrigin ? ['foreign', 'damaged origin', ...ofOrigins] : MISTAKES);
  }

  async #start(self: NodeId): Promise<void> {
    const [site, { run }, cluster, store] = [this.#site, this.#site, this.#cluster, this.#storeOf(self)];
    const isMistaken = !run.oneIn(3, 'right store');
    if (isMistaken) {
      const mistake = this.#drawMistake(self);
      site.note(mistake, self);
      await store.suffer(mistake);
    }
    await cluster.reread(self);
    const code =
      run.oneIn(isMistaken ? 6 : 2, 'other code') &&
      run.deal('code', [{ machine: 'v2' }, { machine: 'v2', acceptsMachine: true }]);
    const options: Options = { ...this.#options, machine: cluster.storeOf({ self }).record?.machine ?? 'v1', ...code };
    const sources = cluster.peersOf({ self }).filter((other) => cluster.storeOf(other).origin === 'origin');
    const join = sources.length === 2 && !options.olderCopies && run.oneIn(2, 'join');
    await new RecordStart(site, cluster, self, { ...options, join }).perform();
    if (cluster.up.has(self) || run.oneIn(6, 'not repaired')) return;
    store.undo();
    await cluster.reread(self);
    await new RecordStart(site, cluster, self, this.#options).perform();
  }

  async #restart(peer: Peer): Promise<void> {
    await this.#stop(peer);
    await this.#start(peer.self);
  }

  /** The member starts while the others are down, or unreachable. */
  async #restartAlone(peer: Peer): Promise<void> {
    const [site, { run }, cluster] = [this.#site, this.#site, this.#cluster];
    await this.#stop(peer);
    const stopped = run.oneIn(3, 'others stop') ? cluster.peersOf(peer) : [];
    for (const other of stopped) await this.#stop(other);
    if (stopped.length === 0)
      site.isolated ??= { name: peer.self, isListed: cluster.faults === 0 && run.oneIn(2, 'listed') };
    site.note('a process is alone', site.isolated);
    site.notify();
    await this.#start(peer.self);
    for (const { self } of stopped) await new RecordStart(site, cluster, self, this.#options).perform();
  }

  async #heal(): Promise<void> {
    const [site, { run, isolated }, cluster] = [this.#site, this.#site, this.#cluster];
    site.note('the network heals');
    site.isolated = undefined;
    site.notify();
    const all = [...cluster.up.values()].map((peer) => [peer, cluster.verdictOf(peer, cluster.peersOf(peer))] as const);
    const verdicts = new Map(all.filter(([, verdict]) => verdict !== 'ok'));
    // Without a change in the receptionist, a gate or the next stamp interval causes the exchange.
    const alone = cluster.up.get(isolated?.name as NodeId);
    const id = alone?.service.heldPeers?.ids.find((each) => !alone.met.has(each));
    if (isolated?.isListed && id && run.oneIn(2, 'gate')) await alone?.gate?.ask.isOpen({ id, attempts: 0 });
    else if (isolated?.isListed) await site.sleep(STAMP_INTERVAL + EXCHANGE_MAX);
    // A copy may be admitted before the report arrives that shows another one.
    const isOneTooMany = cluster.faults > 0 && [...verdicts.values()].includes(OUTDATED);
    this.isPredictable = verdicts.size < 2 && !isOneTooMany;
    if (this.isPredictable) return await cluster.verify({ verdicts });
    await site.sleep(SETTLE_TICKS);
    const reports = [...verdicts.keys()].flatMap(({ service }) => service.process.logged(/older copy|member stops/));
    run.expect('whether a store is reported', reports.length > 0, true);
  }

  async #stop(peer: Peer): Promise<void> {
    const [site, { run }, cluster, { self, service }] = [this.#site, this.#site, this.#cluster, peer];
    const [{ process }, store] = [service, this.#storeOf(self)];
    const how = run.deal('stop', ['close', 'close', 'shutdown', 'kill', 'owner ends', 'hung disk', 'other mount']);
    site.note(how, self);
    cluster.up.delete(self);
    if (how === 'other mount') return await this.#stopOnOtherMount(peer);
    if (how === 'owner ends') process.endOwner();
    if (how === 'hung disk') process.fault = { kind: 'hang', method: 'writeFile', skips: 0 };
    for (const hook of process.shutdownHooks) await hook(how === 'shutdown' ? 'stopping' : 'draining');
    const begin = run.world.now;
    await (how === 'kill' || how === 'shutdown' ? process.kill(true) : service.close());
    run.expect('whether a stop is prompt', run.world.now - begin < (how === 'hung disk' ? STOP_MAX : 1_000), true);
    await cluster.verify({ gone: peer, stamped: how === 'close' || how === 'shutdown' ? peer : undefined });
    if (run.oneIn(4, 'copy')) store.copy();
  }

  /** A member writes nothing to a directory that has been unmounted, or that holds the store of another run. */
  async #stopOnOtherMount(peer: Peer): Promise<void> {
    const [{ run }, store] = [this.#site, this.#storeOf(peer.self)];
    await store.suffer(run.pick('mount', ['older copy', 'older copy', 'lost']));
    const mounted = await store.read();
    const isRecognizable =
      mounted.loadError ?? (mounted.record && lastStamp(mounted)?.run !== lastStamp(this.#cluster.storeOf(peer))?.run);
    await (isRecognizable ? peer.service.close() : peer.service.process.kill());
    run.expect('the other mount', await store.read(), mounted);
    store.undo();
    await this.#cluster.verify({ gone: peer });
  }

  async #write(peer: Peer): Promise<void> {
    const [site, { run }, { disk }] = [this.#site, this.#site, this.#site.drive(peer.self)];
    // An interval begins when the last exchange has ended, which may be by a timeout.
    const interval = STAMP_INTERVAL + EXCHANGE_MAX;
    site.note('a member writes', peer.self);
    peer.service.positions.set(peer.self, run.nextId());
    if (run.oneIn(4, 'full disk')) {
      disk.fill();
      await site.sleep(interval);
      await this.#cluster.verify();
      disk.free();
    }
    await site.sleep(interval);
    await this.#cluster.verify({ stamped: peer });
  }

  async #decide(peer: Peer): Promise<void> {
    const [site, { run }, cluster] = [this.#site, this.#site, this.#cluster];
    const [member, intent] = [run.pick('member', NAMES.slice(0, 2)), run.pick('intent', INTENTS)];
    const [only, [known] = []] = [
      run.pick('only', [undefined, undefined, INTENTS.slice(0, 2)]),
      cluster.intentsOf(peer).get(member),
    ];
    const applies = only?.some((each) => each === known) ?? true;
    site.note('a decision', { self: peer.self, member, intent, only });
    run.expect('whether a decision applies', await peer.service.record.setIntent(member, intent, only), applies);
    await cluster.reread(peer.self);
    const others = cluster.peersOf(peer);
    if (applies) run.expect('the latest decision', cluster.intentsOf(peer, others).get(member), [intent]);
    await cluster.verify();
  }

  /** Older copies catch up. An idle group then writes nothing, and ignores malformed reports. */
  async #idle(peer: Peer): Promise<void> {
    const [site, { run }, running] = [this.#site, this.#site, [...this.#cluster.up.values()]];
    site.note('the group is idle');
    for (const each of running) {
      each.olderCopy &&= 'caught up';
      each.earlierCopy &&= 'caught up';
    }
    await site.sleep(STAMP_INTERVAL + EXCHANGE_MAX + SETTLE_TICKS);
    peer.service.process.onDisk = (method) => run.expect('the disk operation of an idle member', method, undefined);
    await site.sleep(STAMP_INTERVAL);
    if (site.isolated === undefined) await sendMalformedReports(site, peer, this.#cluster.faults > 0);
    peer.service.process.onDisk = undefined;
    await this.#cluster.verify();
  }
}
