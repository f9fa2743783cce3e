/** A store across processes. Each process has a controller, which looks after that process's member only. */
import type { Cluster } from '@troupe/actors';
import { watchMembers } from '@troupe/service-kit';
import { isLeaving, type Ring } from '../index.ts';
import { groupName } from './actors.ts';
import type { Reconciled } from './control-group.ts';
import type { Controller } from './controller.ts';
import type { Deployment } from './deployment.ts';
import { dhtError } from './errors.ts';
import { listMismatch } from './member-list.ts';
import type { ProcessSettings } from './options.ts';
import { ProcessGroup } from './process-group.ts';

/** How long a process with a stored member waits for the Raft group before it starts without it, in milliseconds. */
const QUORUM_WAIT = 2_000;

export class ProcessDeployment implements Deployment {
  readonly isOnThreads = false;
  readonly group: ProcessGroup;
  readonly #owner: Controller;

  constructor(owner: Controller, process: ProcessSettings) {
    this.#owner = owner;
    this.group = new ProcessGroup(owner, process);
  }

  async start(): Promise<void> {
    const owner = this.#owner;
    const { host, settings, files, nodes, members, reconciler } = owner;
    await members.records.check([...nodes.keys()]);
    const committed = await this.group.start(() => owner.isServing && reconciler.request());
    if (committed !== undefined) owner.startFrom(committed);
    await owner.startMembers(nodes, this.group.hasRun);
    for (const id of members.ids) {
      const stored = await members.ringOf(id);
      // At the first epoch, the stored ring replaces the one that was built from the options.
      if (stored.epoch === owner.ring.epoch) owner.startFrom(stored);
      else owner.adopt(stored);
      members.detector.report(id);
    }
    if (files?.isNew !== false || listMismatch(settings, owner.ring, files.founders) === undefined) return;
    // The ring may have changed while this process was down.
    owner.adopt(await this.group.ring({ timeout: QUORUM_WAIT }).catch(() => owner.ring));
    const mismatch = listMismatch(settings, owner.ring, files.founders);
    if (mismatch !== undefined) host.log.warn({ store: settings.name }, mismatch);
  }

  async beginReconciling(isReopened: boolean): Promise<void> {
    const { system, host, settings, reconciler } = this.#owner;
    this.#owner.onClose((system.cluster as Cluster).watch(() => reconciler.request()));
    // A process that regains contact may have been removed meanwhile, even if the view has not changed.
    this.#owner.onClose(watchMembers(host, groupName(settings.name), () => reconciler.request()));
    // The first reconciliation adds a new process's member to the ring. After a full stop it has no quorum.
    reconciler.request();
    await (isReopened ? Promise.race([reconciler.idle, host.sleep(QUORUM_WAIT)]) : reconciler.idle);
  }

  reconcile(): Promise<Reconciled> {
    const { members, phases } = this.#owner;
    return this.group.reconcile(
      () => members.ids.some((id) => phases.of(id) !== 'retiring'),
      (id) => members.hasData(id),
      (ring) => this.#owner.adopt(ring),
    );
  }

  checkJoin(id: string): void {
    const message = `Cannot join '${id}' from here: a process joins by calling dht.start.`;
    throw dhtError('TROUPE_DHT_INVALID', message, { id });
  }

  /** No marker is needed. A process that has left joins again when it starts, and its member then discards its keys. */
  async prepareLeave(): Promise<void> {}

  /** A member that was removed while it was cut off keeps running, and joins again. */
  shouldRetire(id: string, former: Ring): boolean {
    return this.#owner.nodes.has(id) && isLeaving(former, id);
  }
}
