/** The state of one run of the workflow simulation: its settings, and what its clients and steps have seen. */

import type { EntityStore } from '@troupe/entity';
import { memoryStore } from '@troupe/entity/extension';
import type { RunInfo } from '@troupe/workflow';
import { CURRENT_RULES, type RunRules } from '../../../packages/applications/workflow/src/run-rules.ts';
import type { Plan } from './definitions.ts';

export interface Deployment {
  readonly name: string;
  readonly processes: readonly string[];
  readonly isCluster?: boolean;
  readonly hasEntities?: boolean;
}

const SINGLE: Deployment = { name: 'one process with a directory', processes: ['a'] };
const WITH_ENTITIES: Deployment = { name: 'an entity starts the runs', processes: ['a'], hasEntities: true };

/** The cheapest deployment comes up most often. Two processes share one memory store, as they would a database. */
export const DEPLOYMENTS: readonly Deployment[] = [
  ...Array.from({ length: 28 }, () => SINGLE),
  WITH_ENTITIES,
  WITH_ENTITIES,
  { name: 'a cluster on a shared store', processes: ['a', 'b'], isCluster: true },
  WITH_ENTITIES,
];

/** The rules that release 0.7 stored in a run of a program without `defaults`. */
export const EARLIER_RULES: RunRules = {
  events: 'lent',
  startsNextRun: false,
  longRetries: false,
  parkOnError: false,
  uniqueChildIds: false,
};
const RULES = [[CURRENT_RULES], [EARLIER_RULES], [EARLIER_RULES, CURRENT_RULES], [CURRENT_RULES, EARLIER_RULES]];

export interface Effect {
  readonly name: string;
  readonly key: string;
  readonly value: unknown;
}

/** One order, with the calls for it that have been acknowledged. */
export interface Known {
  readonly plan: Plan;
  isBegun: boolean;
  isCancelled: boolean;
  /** Whether its approval was acknowledged before the run could wait for it. */
  isApprovedEarly: boolean;
}

export class Observer {
  readonly deployment: Deployment;
  /** The rules for new runs that the incarnations of a process take in turn. */
  readonly rules: readonly RunRules[];
  readonly workers: number;
  readonly sharedStore: EntityStore = memoryStore();
  /** The `sometimes` conditions that have held. */
  readonly reached: Set<string> = new Set();
  /** Whether the code with an added step has been deployed. */
  isUpgraded = false;
  /** Whether the code without the SyntaxError has been deployed. */
  isFixed = false;
  /** The numbers that the tally has acknowledged, and the progress that was read. */
  readonly sent: number[] = [];
  readonly progress: (readonly number[])[] = [];
  /** The notes that were sent to the digest, and that no step has mailed. */
  readonly unmailed: Set<number> = new Set();
  /** The jobs that must exist, the tenants of those that are working, and those that have finished. */
  readonly jobs: Set<string> = new Set();
  readonly working: Map<string, string> = new Map();
  readonly finished: Set<string> = new Set();
  /** The highest acknowledged checkpoint of each job. */
  readonly checkpoints: Map<string, number> = new Map();
  /** The broken promises that steps and clients have noticed. */
  readonly problems: string[] = [];
  readonly orders: Map<string, Known> = new Map();
  /** The attempts of each run that have begun, in order. */
  readonly effects: Map<string, Effect[]> = new Map();
  /** The runs and the cart's orders at the end. */
  runs: readonly RunInfo[] = [];
  cart: readonly string[] | undefined = undefined;

  constructor(choose: (label: string, n: number) => number) {
    this.deployment = DEPLOYMENTS[choose('deployment', DEPLOYMENTS.length)] as Deployment;
    this.workers = this.deployment.isCluster ? 0 : choose('workers', 2);
    this.rules = RULES[choose('rules', this.workers === 0 ? RULES.length : 1)] ?? [];
    this.reached.add(this.deployment.name);
  }

  record(id: string, effect: Effect): void {
    if (this.namesOf(id).includes(effect.name)) this.reached.add('an attempt is repeated');
    this.effects.set(id, [...(this.effects.get(id) ?? []), effect]);
  }

  namesOf(id: string): string[] {
    return (this.effects.get(id) ?? []).map(({ name }) => name);
  }
}
