/** Decides how long a host or node that is stopping waits for its running steps, and whether it keeps its shards meanwhile. */

import type { BareKernel } from '@troupe/actors/host';
import { Defaults } from '@troupe/actors/internal';
import type { Catalogue } from '../routing/placement.ts';
import type { LocalShards } from './local-shards.ts';
import type { Peers } from './peers.ts';

/** The share of a stop's timeout that steps may use. The rest is for the handover and the last saves. */
const SHARE = 0.75;
/** How long a host keeps its shards at least while steps run, in milliseconds. Its peers may be about to stop too. */
const GRACE = 1_000;

export class Departure {
  private readonly kernel: BareKernel;
  private readonly local: LocalShards;
  private readonly peers: Peers | undefined;
  private readonly catalogue: Catalogue;

  constructor(kernel: BareKernel, local: LocalShards, peers: Peers | undefined, catalogue: Catalogue) {
    this.kernel = kernel;
    this.local = local;
    this.peers = peers;
    this.catalogue = catalogue;
  }

  /** Returns a function that gives the time that steps have left, in a stop that begins now. */
  budget(timeout: number): () => number {
    const { timers } = this.kernel;
    const waits = this.peers !== undefined && this.kernel.use(Defaults).get('finishesStepsOnStop');
    const end = timers.now() + (waits ? timeout * SHARE : 0);
    return () => Math.max(0, end - timers.now());
  }

  /** Waits for the steps until other hosts can save their results. No further step starts meanwhile. */
  async finishInPlace(timeLeft: () => number): Promise<void> {
    while (timeLeft() > 0 && !(await this.local.finishWork(Math.min(GRACE, timeLeft())))) {
      await this.peers?.refreshAgain();
      if (this.hasSuccessors) return;
    }
  }

  private get hasSuccessors(): boolean {
    const staying = this.peers?.all.filter(
      ({ status }) => !(status.isStopping || status.isLeaving || status.cannotHost),
    );
    const types = new Set(staying?.flatMap(({ status }) => status.catalogue?.definitions.map(([type]) => type) ?? []));
    return this.catalogue.definitions.every(([type]) => types.has(type));
  }
}
