/** A store whose members and voters all run on the nodes of one system. */
import { mustBePlaceable } from '@troupe/service-kit';
import { activeIds } from '../core/ring/ring.ts';
import { ControlGroup, type Reconciled, VOTERS_MAX } from './control-group.ts';
import type { Controller } from './controller.ts';
import type { Deployment } from './deployment.ts';
import { listMismatch } from './member-list.ts';

export class ThreadDeployment implements Deployment {
  readonly isOnThreads = true;
  readonly group: ControlGroup;
  readonly #owner: Controller;

  constructor(owner: Controller) {
    this.#owner = owner;
    this.group = new ControlGroup(owner);
  }

  async start(): Promise<void> {
    const { host, settings, files, nodes, phases, members } = this.#owner;
    const stored = files?.isNew === false ? files : undefined;
    const joins = new Map(await stored?.joins.all());
    for (const [id, node] of joins) {
      phases.markInterrupted(id);
      if (!nodes.has(id)) nodes.set(id, node);
    }
    const ring = await (stored === undefined
      ? this.group.start(this.#placed([...nodes.keys()].slice(0, VOTERS_MAX)), settings.firstRing)
      : this.group.reopen(stored, (ids) => this.#placed(ids)));
    this.#owner.startFrom(ring);
    const mismatch = stored && listMismatch(settings, ring, stored.founders, [...joins.keys()]);
    if (mismatch !== undefined) host.log.warn({ store: settings.name }, mismatch);
    const ids: string[] = activeIds(ring);
    const ignored = [...nodes.keys()].filter((id) => !ids.includes(id));
    if (mismatch === undefined && ignored.length > 0 && stored?.founders === undefined) {
      host.log.warn({ store: settings.name, ignored }, 'the stored ring lacks these members: call join()');
    }
    await stored?.finishLeaves(ids);
    await members.records.check(ids);
    await this.#owner.startMembers(this.#placed(ids), stored !== undefined);
  }

  async beginReconciling(isReopened: boolean): Promise<void> {
    if (isReopened) this.#owner.reconciler.request();
  }

  reconcile(): Promise<Reconciled> {
    return this.group.reconcile(this.#nodeOf);
  }

  checkJoin(id: string, node: string): void {
    mustBePlaceable(this.#owner.host, id, node);
  }

  async prepareLeave(id: string): Promise<void> {
    const leaves = this.#owner.files?.leaves;
    if (leaves !== undefined && !(await leaves.has(id))) await leaves.add(id, this.#nodeOf(id));
  }

  shouldRetire(): boolean {
    return true;
  }

  /** A member that the options do not list runs on the node of the same name. */
  readonly #nodeOf = (id: string): string => this.#owner.nodes.get(id) ?? id;

  #placed(ids: readonly string[]): ReadonlyMap<string, string> {
    const placed = new Map(ids.map((id) => [id, this.#nodeOf(id)]));
    for (const [id, node] of placed) this.checkJoin(id, node);
    return placed;
  }
}
