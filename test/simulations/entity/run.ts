/** The state of one run of the entity simulation: its settings, and what its clients have seen. */
import { HistoryRecorder } from '@troupe/check';
import type { EntityStore } from '@troupe/entity';
import { memoryStore } from '../../../packages/applications/entity/src/store/memory-store.ts';
import { DEPLOYMENTS, type Deployment } from './application.ts';
import type { AccountState } from './definitions.ts';

export type JournalCall =
  | { readonly f: 'append'; readonly key: string; readonly id: string }
  | { readonly f: 'read' | 'erase'; readonly key: string };

export class Run {
  readonly deployment: Deployment;
  readonly workers: number;
  readonly activeMax: number;
  readonly sharedStore: EntityStore = this.lossyStore();
  /** The `sometimes` conditions that have held. */
  readonly reached: Set<string> = new Set();
  /** The last number that was used for an id, an amount or a caller in the history. */
  lastId = 0;

  readonly history: HistoryRecorder<JournalCall, readonly string[]> = new HistoryRecorder();
  /** The ids of the appends to journals that are never erased, and of those among them that set a reminder. */
  readonly lasting: Set<string> = new Set();
  readonly reminding: Set<string> = new Set();
  /** The ids of the appends whose tell has reached a witness. */
  readonly reported: Set<string> = new Set();
  /** The pairs of ids whose appends one thread sent in this order. */
  readonly pairs: (readonly [first: string, second: string])[] = [];
  /** The journals at the end of the run. */
  journals: readonly { readonly ids: string[]; readonly appended: string[]; readonly reminded: string[] }[] = [];

  /** The money that clients have paid in with durable sends. */
  deposited = 0;
  /** The amounts whose messages were set aside, and so may be applied out of order. */
  readonly setAside: Set<number> = new Set();
  /** The accounts at the end of the run. */
  accounts: readonly AccountState[] = [];

  /** `count` and `items` are from the last read. */
  readonly tally = { losesNextCommit: false, acknowledged: 0, count: 0, items: 0 };

  constructor(choose: (label: string, n: number) => number) {
    this.deployment = DEPLOYMENTS[choose('deployment', DEPLOYMENTS.length)] as Deployment;
    this.workers = choose('workers', this.deployment.isCluster ? 2 : 3);
    this.activeMax = 1 + 3 * choose('active entities', 3);
    this.reached.add(this.deployment.name);
  }

  private lossyStore(): EntityStore {
    const store = memoryStore();
    return {
      ...store,
      save: async (changes) => {
        const lost = this.tally.losesNextCommit ? changes.findIndex(({ type }) => type === 'Tally') : -1;
        if (lost === -1) return await store.save(changes);
        this.tally.losesNextCommit = false;
        return (await store.save(changes.toSpliced(lost, 1))).map((index) => (index < lost ? index : index + 1));
      },
    };
  }
}
