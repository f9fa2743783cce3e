/** One start of a process whose group keeps records, on whatever store the operator has mounted. */
import type { NodeId } from '@troupe/protocol';
import { drawFault } from '../drive.ts';
import { CODES, type Site } from '../site.ts';
import { areForeign, lacks, OUTDATED, remembered, type Stored, showsAge } from './member-store.ts';
import { ADMITTED, copyOf, type Peer, type RecordCluster } from './record-cluster.ts';
import { type Options, OTHER_MACHINE, Service } from './service.ts';
import { SETTLE_TICKS, STAMP_INTERVAL } from './thread-records.ts';

export class RecordStart {
  readonly #site: Site;
  readonly #cluster: RecordCluster;
  readonly #peer: Peer;
  readonly #others: readonly Peer[];
  readonly #store: Stored;

  constructor(site: Site, cluster: RecordCluster, self: NodeId, options: Options) {
    this.#site = site;
    this.#cluster = cluster;
    this.#peer = { self, options, service: new Service(site, options, self), met: new Map(), hasMetGroup: false };
    this.#others = cluster.peersOf({ self });
    this.#store = cluster.storeOf({ self });
  }

  async perform(): Promise<void> {
    const [site, { run }, cluster, peer, store] = [this.#site, this.#site, this.#cluster, this.#peer, this.#store];
    const { self, service, options } = peer;
    const own = cluster.verdictOf(peer, this.#others);
    const isRefilled = options.join === true && (own === OUTDATED || store.loadError !== undefined);
    const expected = this.#predict(own, isRefilled);
    const verdicts = this.#exposed(expected === 'ok');
    // With several findings, the order of the reports decides.
    const isContested = verdicts.size > 1 || own !== 'ok' || expected !== 'ok';
    const hasOtherMachines = this.#others.some((other) => other.options.machine !== options.machine);
    if (verdicts.size > 0 && ((isContested && options.olderCopies) || isRefilled || hasOtherMachines)) return;
    const isRenewed = isRefilled || !showsAge(store);
    const isOrdinary = !isContested && verdicts.size === 0 && !isRenewed && store.origin !== undefined;
    const losesStamp = isOrdinary && run.oneIn(6, 'the first stamp fails');
    if (losesStamp)
      service.onLoad = () =>
        (service.process.fault = { ...drawFault(run, { rename: 1, syncDirectory: 1 }), kind: 'failure' });
    service.process.wall += run.nextId() * run.pick('clock', [1, -1]);
    site.note('a start', { self, ...options, losesStamp });
    if (verdicts.size === 0 && expected === 'ok') await this.#startOnFailingDisk();
    const { code } = await service.start();
    run.expect('a start', code, expected);
    if (code !== 'ok') {
      await cluster.verify({ gone: store.loadError === CODES.missing ? undefined : peer, verdicts });
      if (code === OUTDATED)
        run.expect(
          'whether the store remembers its rejection',
          cluster.storeOf(peer).record?.outdatedBy !== undefined,
          true,
        );
      return;
    }
    if (store.record?.isCatchingUp && !isRefilled) peer.earlierCopy = 'pending';
    this.#expectHeldPeers(verdicts.size > 0);
    service.record.watchCatchUp(async () => (copyOf(peer) === 'caught up' ? [self] : []));
    cluster.up.set(self, peer);
    if (losesStamp) await this.#stampLater();
    await cluster.verify({
      stamped: peer,
      renewed: isRenewed ? peer : undefined,
      verdicts: verdicts.set(peer, own === ADMITTED ? own : 'ok'),
    });
    this.#expectIdentity(isRefilled);
  }

  #predict(verdict: string, isRefilled: boolean): string {
    const [{ faults, storeOf }, store, { options }] = [this.#cluster, this.#store, this.#peer];
    if (this.#others.filter((other) => areForeign(store, storeOf(other))).length > faults) return CODES.foreign;
    const isNewMachine = isRefilled || (store.loadError !== CODES.missing && store.record?.machine !== options.machine);
    const machines = [...this.#cluster.machinesOf(this.#peer).values()];
    const same = machines.filter((machine) => machine === options.machine).length;
    const isOutvoted = same <= faults && machines.length - same > faults;
    if (isNewMachine && !options.acceptsMachine && isOutvoted) return OTHER_MACHINE;
    if (isRefilled) return 'ok';
    if (verdict === OUTDATED) return verdict;
    const strangers = this.#others.filter((other) => lacks(storeOf(other), remembered(store, other.self)));
    return options.bootstraps && store.origin === undefined && strangers.length > faults
      ? CODES.foreign
      : (store.loadError ?? 'ok');
  }

  /** Returns the running members whose stores the report of this process exposes. */
  #exposed(willRun: boolean): Map<Peer, string> {
    const verdicts = this.#others.map((other) => {
      const running = this.#cluster.peersOf(other);
      return [other, this.#cluster.verdictOf(other, [...running, this.#peer], willRun ? undefined : running)] as const;
    });
    return new Map(verdicts.filter(([, verdict]) => verdict !== 'ok'));
  }

  #expectHeldPeers(hasExposed: boolean): void {
    const { self, options, service } = this.#peer;
    const absent = options.members.filter((id) => id !== self && !this.#others.some((other) => other.self === id));
    const holds = absent.length > 0 && this.#cluster.faults === 0;
    if (!hasExposed) this.#site.run.expect('the held peers', service.heldPeers?.ids, holds ? absent : undefined);
    this.#peer.gate = service.heldPeers?.gate;
  }

  /** An empty store must not run before it has superseded the store that it replaces. */
  async #startOnFailingDisk(): Promise<void> {
    if (!this.#peer.options.bootstraps || this.#store.origin || this.#store.record) return;
    const service = new Service(this.#site, this.#peer.options, this.#peer.self);
    service.process.fault = { kind: 'failure', method: 'writeFile', skips: 0 };
    this.#site.run.expect('a start on a failing disk', (await service.start()).code, 'TROUPE_STORAGE_FAILED');
  }

  /** No process learns a stamp before this run has made it durable. */
  async #stampLater(): Promise<void> {
    const [site, cluster, { self, service }] = [this.#site, this.#cluster, this.#peer];
    await site.sleep(SETTLE_TICKS);
    for (const other of this.#others) {
      const stored = (await cluster.stores.get(other.self)?.read()) as Stored;
      site.run.expect(
        'the stamp after a failed write',
        remembered(stored, self),
        remembered(cluster.storeOf(other), self),
      );
    }
    service.positions.set(self, site.run.nextId());
    await site.sleep(STAMP_INTERVAL);
  }

  #expectIdentity(isRefilled: boolean): void {
    const [{ run }, { faults, storeOf }, { options }] = [this.#site, this.#cluster, this.#peer];
    const { origin, record } = storeOf(this.#peer);
    const adopts = isRefilled || (options.bootstraps === true && this.#others.length > faults);
    run.expect(
      'the origin',
      origin,
      this.#store.origin ?? (adopts ? storeOf(this.#others[0] as Peer).origin : undefined),
    );
    run.expect('the recorded machine', record?.machine, options.machine);
  }
}
