/** The options of worker nodes, and their validation. */

import type { ResourceLimits } from 'node:worker_threads';
import {
  type Backoff,
  type BackoffOptions,
  backoffPolicy,
  mustBeObject,
  mustHaveOnly,
  NODE_BACKOFF,
  optionInvalid,
  REDELIVERIES,
  type Redelivery,
} from '@troupe/actors';
import { NODES_MAX } from '@troupe/actors/host';
import { isRingSize, RING_BYTES_DEFAULT, RING_BYTES_MAX, RING_BYTES_MIN } from '../ring/memory.ts';
import { checkedLimits } from '../runtime/resource-limits.ts';

/** Options for one worker node. */
export interface NodeOptions {
  /**
   * A unique name of up to 64 letters, digits, dots, dashes or underscores. `main` is reserved for the calling thread.
   */
  readonly name: string;
  /**
   * The worker's resource limits. A node that exceeds them is terminated and restarted. One large allocation can
   * still abort the whole process, and a `Map` that grows gradually makes such allocations.
   */
  readonly resourceLimits?: ResourceLimits;
  /**
   * The maximum number of restarts within `restartPeriod`. If the node exits again after that, it stays down.
   *
   * @default 5
   */
  readonly restarts?: number;
  /**
   * The time window for `restarts`, in milliseconds.
   *
   * @default 10_000
   */
  readonly restartPeriod?: number;
  /**
   * The delay before retrying a failed start. It begins at `min` milliseconds and grows with each consecutive failure.
   * A node that was up restarts immediately.
   *
   * @default { min: 100, max: 30_000, factor: 2, jitter: 0.2 }
   */
  readonly backoff?: BackoffOptions;
  /**
   * How long the node's event loop may be blocked before the node is terminated, in milliseconds. A node that is
   * blocked without using the CPU gets twice as long. `false` disables the watchdog.
   *
   * @default 5_000
   */
  readonly hangTimeout?: number | false;
  /**
   * Which tells from other nodes are redelivered after the node restarts.
   * - `none`: no messages.
   * - `unbegun`: those whose handler had not started, so each is handled at most once.
   * - `begun`: also those whose handler had not finished, so a message may be handled more than once.
   *
   * @default 'none'
   */
  readonly redeliver?: Redelivery;
}

export type NodePolicy = Required<NodeOptions> & { readonly backoff: Backoff };

const NODE_DEFAULTS = {
  restarts: 5,
  restartPeriod: 10_000,
  backoff: NODE_BACKOFF,
  hangTimeout: 5_000,
  redeliver: 'none',
} as const;

/** The worker nodes of a system: either a count, or a list with a name or options for each node. */
export type NodesOption = number | readonly (string | NodeOptions)[];

/**
 * Validates the `nodes` option, and returns the options of each worker node with their defaults.
 *
 * @throws TROUPE_OPTION_INVALID
 */
export function nodeOptions(nodes: NodesOption): NodePolicy[] {
  if (typeof nodes === 'number') {
    if (!Number.isInteger(nodes) || nodes < 1 || nodes > NODES_MAX)
      throw optionInvalid('nodes', `'inline', 'auto', an integer from 1 to ${NODES_MAX}, or a list of options`, nodes);
    return Array.from({ length: nodes }, (_, index) => nodePolicy({ name: `n${index + 1}` }));
  }
  if (!Array.isArray(nodes) || nodes.length === 0 || nodes.length > NODES_MAX)
    throw optionInvalid(
      'nodes',
      `'inline', 'auto', an integer from 1 to ${NODES_MAX}, or a list of as many options`,
      nodes,
    );
  // Unlike `map`, `Array.from` does not skip holes in the array.
  const policies = Array.from(nodes, (node) => nodePolicy(typeof node === 'string' ? { name: node } : node));
  const names = new Set<string>(['main']);
  for (const { name } of policies) {
    if (names.has(name)) throw optionInvalid('nodes', 'names that are unique, and not main', name);
    names.add(name);
  }
  return policies;
}

/**
 * Validates the `ringBytes` option and returns it, or its default.
 *
 * @throws TROUPE_OPTION_INVALID unless it is a power of two from 1 KiB to 1 GiB.
 */
export function ringBytesOption(bytes: number = RING_BYTES_DEFAULT): number {
  if (isRingSize(bytes)) return bytes;
  throw optionInvalid('ringBytes', `a power of two from ${RING_BYTES_MIN} to ${RING_BYTES_MAX}`, bytes);
}

/** Validates the options of one node. @throws TROUPE_OPTION_INVALID */
export function nodePolicy(options: NodeOptions): NodePolicy {
  mustBeObject('each entry of nodes that is not a name', options);
  mustHaveOnly('a node', options, ['name', 'resourceLimits', ...Object.keys(NODE_DEFAULTS)]);
  const {
    name,
    resourceLimits,
    restarts = NODE_DEFAULTS.restarts,
    restartPeriod = NODE_DEFAULTS.restartPeriod,
    hangTimeout = NODE_DEFAULTS.hangTimeout,
    redeliver = NODE_DEFAULTS.redeliver,
  } = options;
  if (typeof name !== 'string' || !/^[\w.-]{1,64}$/.test(name))
    throw optionInvalid('the name of a node', 'up to 64 letters, digits, dots, dashes or underscores', name);
  const backoff = backoffPolicy(options.backoff, NODE_BACKOFF, `the backoff of node ${name}`);
  if (!Number.isInteger(restarts) || restarts < 0)
    throw optionInvalid(`the restarts of node ${name}`, 'a non-negative integer', restarts);
  if (typeof restartPeriod !== 'number' || !(restartPeriod > 0))
    throw optionInvalid(`the restartPeriod of node ${name}`, 'a positive number of milliseconds', restartPeriod);
  if (hangTimeout !== false && (typeof hangTimeout !== 'number' || !(hangTimeout > 0)))
    throw optionInvalid(`the hangTimeout of node ${name}`, 'a positive number of milliseconds, or false', hangTimeout);
  if (!REDELIVERIES.has(redeliver))
    throw optionInvalid(`the redeliver of node ${name}`, `one of ${[...REDELIVERIES].join(', ')}`, redeliver);
  return {
    name,
    resourceLimits: checkedLimits(`the resourceLimits of node ${name}`, resourceLimits),
    restarts,
    restartPeriod,
    backoff,
    hangTimeout,
    redeliver,
  };
}
