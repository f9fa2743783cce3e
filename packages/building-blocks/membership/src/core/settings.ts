import { assertOption, type NodeId } from '@troupe/protocol';
import {
  isCount,
  isMetadata,
  isName,
  isRole,
  MEMBERS_MAX,
  METADATA_LENGTH_MAX,
  NAME_LENGTH_MAX,
  type Profile,
} from './member.ts';
import type { Resolver } from './split-brain.ts';

/** The settings that all members of a cluster share. Times are in ticks, which the service maps to milliseconds. */
export interface SwimSettings {
  /** The cluster's name. Messages from another cluster are dropped. */
  readonly cluster: string;
  /** The time between two probes by one member (SWIM's protocol period). @default 250 */
  readonly probeInterval: number;
  /** The time to wait for an ack before probing indirectly. At most half of `probeInterval`. @default 100 */
  readonly probeTimeout: number;
  /** The number of intermediaries in an indirect probe. @default 3 */
  readonly indirectProbes: number;
  /** The shortest suspicion, in probe intervals. Above 10 members it is multiplied by log10(members). @default 4 */
  readonly suspicionMultiplier: number;
  /** The factor by which a suspicion lasts longer if no other member confirms it. @default 6 */
  readonly unconfirmedMultiplier: number;
  /** The largest factor by which a member slows its probes when it appears to be slow itself. @default 8 */
  readonly slowdownMax: number;
  /**
   * The factor by which a member lengthens its probe interval while every member is active. An idle cluster then uses
   * less CPU time, and the first suspicion comes later. @default 1
   */
  readonly stableMultiplier?: number;
  /** The split-brain strategy. With null, every side of a partition keeps serving. @default null */
  readonly resolver: Resolver | null;
}

/** The options of one member. */
export interface SwimOptions extends Partial<SwimSettings>, Partial<Profile> {
  readonly self: NodeId;
  /** The founding members, if the list includes `self`. Otherwise, existing members to join through. */
  readonly nodes: readonly NodeId[];
}

/** The default settings. */
export const SWIM_DEFAULTS: Required<SwimSettings> = {
  cluster: 'membership',
  probeInterval: 250,
  probeTimeout: 100,
  indirectProbes: 3,
  suspicionMultiplier: 4,
  unconfirmedMultiplier: 6,
  slowdownMax: 8,
  stableMultiplier: 1,
  resolver: null,
};

const NAME = `a non-empty string of at most ${NAME_LENGTH_MAX} characters`;

/** Validates the options and fills in the defaults. @throws TROUPE_CORE_OPTIONS */
export function settingsOf(options: SwimOptions): SwimSettings {
  const { self, nodes, cluster = SWIM_DEFAULTS.cluster, resolver = null } = options;
  assertOption(isName(cluster), `the cluster name to be ${NAME}`, cluster);
  const isList = Array.isArray(nodes) && nodes.length > 0 && nodes.length < MEMBERS_MAX;
  assertOption(isList, `nodes to list 1 to ${MEMBERS_MAX - 1} members`, nodes);
  for (const id of [self, ...nodes]) assertOption(isName(id), `a member id to be ${NAME}`, id);
  assertOption(
    resolver === null ||
      resolver.strategy === 'keep-majority' ||
      resolver.strategy === 'keep-oldest' ||
      (resolver.strategy === 'static-quorum' && isCount(resolver.size) && resolver.size > 0),
    `resolver to be { strategy: 'keep-majority' | 'keep-oldest' } or { strategy: 'static-quorum', size }`,
    resolver,
  );
  const integer = (name: Exclude<keyof SwimSettings, 'cluster' | 'resolver'>, min: number, max: number): number => {
    const value = options[name] ?? Math.min(SWIM_DEFAULTS[name], max);
    assertOption(
      isCount(value) && value >= min && value <= max,
      `${name} to be an integer from ${min} to ${max}`,
      value,
    );
    return value;
  };
  const probeInterval = integer('probeInterval', 2, 3_600_000);
  return {
    cluster,
    probeInterval,
    probeTimeout: integer('probeTimeout', 1, probeInterval >> 1),
    indirectProbes: integer('indirectProbes', 0, 100),
    suspicionMultiplier: integer('suspicionMultiplier', 1, 1_000),
    unconfirmedMultiplier: integer('unconfirmedMultiplier', 1, 100),
    slowdownMax: integer('slowdownMax', 1, 100),
    stableMultiplier: integer('stableMultiplier', 1, 100),
    resolver,
  };
}

/** Validates a role and metadata. Either may be undefined. @throws TROUPE_CORE_OPTIONS */
export function checkProfile({ role = '', metadata = {} }: Partial<Profile>): void {
  assertOption(isRole(role), `role to be a string of at most ${NAME_LENGTH_MAX} characters`, role);
  assertOption(
    isMetadata(metadata),
    `metadata to be an object of strings with at most ${METADATA_LENGTH_MAX} characters in total`,
    typeof metadata === 'object' && metadata !== null ? { keys: Object.keys(metadata).slice(0, 10) } : metadata,
  );
}
