/** What a stop has lost, and the error that reports it. */

import { actorError } from '../errors.ts';
import { listOf, optional, record, text } from '../nodes/control-check.ts';
import { isCount } from '../nodes/wire.ts';

/** The most actors that an error names. */
const NAMED_MAX = 10;

/** What a stop has lost. */
export interface Loss {
  /** The number of tells. */
  readonly count: number;
  /** The first actors that those tells were for. */
  readonly actors: readonly string[];
  /** A node that exited or hung during the stop. It is unknown whether all tells were handled. */
  readonly node?: string | undefined;
  /** The nodes on which the stopped actors ran, or have had children. */
  readonly nodes: readonly number[];
}

export const NO_LOSS: Loss = { count: 0, actors: [], nodes: [] };

export const isLoss = record([
  ['count', isCount],
  ['actors', listOf(text)],
  ['node', optional(text)],
  ['nodes', listOf(isCount)],
]);

/** Counts tells, and remembers the first actors that they were for. */
export class Tally {
  count = 0;
  readonly actors = new Set<string>();

  add(count: number, actors: Iterable<object | string>): void {
    this.count += count;
    for (const actor of count === 0 ? [] : actors) if (this.actors.size < NAMED_MAX) this.actors.add(`${actor}`);
  }
}

export function sumOf(losses: readonly Loss[]): Loss {
  const tally = new Tally();
  for (const { count, actors } of losses) tally.add(count, actors);
  return {
    count: tally.count,
    actors: [...tally.actors],
    node: losses.find(({ node }) => node !== undefined)?.node,
    nodes: [...new Set(losses.flatMap(({ nodes }) => nodes))],
  };
}

export const isWhole = ({ count, node }: Loss): boolean => count === 0 && node === undefined;

/**
 * Returns the error of a stop that may have lost tells.
 *
 * @param what A clause that states what has stopped.
 * @param limit The option that has limited the wait.
 */
export function discarded(what: string, limit: string, { count, actors, node }: Loss): Error {
  if (node !== undefined)
    return actorError(
      'TROUPE_MESSAGES_DISCARDED',
      `${what}, but node ${node} exited or hung meanwhile, so tells may not have been handled. The log gives the cause. Check whether their work was done.`,
      { count, actors, node },
    );
  const names = `${actors.join(', ')}${actors.length === NAMED_MAX ? ' and perhaps others' : ''}`;
  return actorError(
    'TROUPE_MESSAGES_DISCARDED',
    `${what}, but ${count === 1 ? `1 tell to ${names} was` : `${count} tells to ${names} were`} not handled. If the work is long, raise ${limit}. If it is endless, poll with ctx.every or ctx.after, or end it when ctx.isStopping is true. To drop it, pass { discard: true }.`,
    { count, actors },
  );
}
