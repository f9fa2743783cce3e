/** Decides how many further copies of its state a member can hold. */
import type { Context } from '@troupe/actors';
import { sampledSizeOf } from './state-size.ts';

/** A check that takes less is part of the work that a full member must have room for. @units bytes */
const NEGLIGIBLE_BYTES = 4 << 20;
/**
 * The least size of a state, for each byte of its snapshot. The text that `restore` parses may take two bytes for a character,
 * and a sample misses what an instance or a closure hides.
 */
const HEAP_PER_BYTE = { plain: 1.5, other: 4 } as const;
/** The members of a group take their snapshots at about the same time, and this many may share a process. */
const MEMBERS_PER_PROCESS = 4;

/**
 * Returns how many further states fit, up to `wanted`. Restoring and comparing take about as much memory as one more.
 *
 * @param bytes the size of the state's snapshot
 */
export function copiesThatFit(ctx: Context, state: unknown, bytes: number, wanted: number): number {
  const { host, nodes } = ctx.cell.kernel;
  const { memory } = host;
  if (memory === undefined) return wanted;
  const { bytes: sampled, isPlain } = sampledSizeOf(state);
  const estimate = Math.max(sampled, HEAP_PER_BYTE[isPlain ? 'plain' : 'other'] * bytes);
  let live: number | undefined;

  const fitsHeap = (states: number): boolean => {
    const { resource, used, limit } = memory(0);
    // The gauge knows the use only as of the last garbage collection, which may have run during another check.
    if (resource !== 'heap' || Math.max(used, sampled) + states * estimate < limit) return true;
    live ??= host.collectGarbage?.() ?? used;
    // A plain state can be smaller than its copy, in which shared values are repeated.
    return live + states * Math.max(isPlain ? bytes : 0, Math.min(estimate, live)) < limit;
  };
  const fitsContainer = (states: number): boolean => {
    const reserve = states * estimate * Math.min(nodes.count, MEMBERS_PER_PROCESS);
    // The gauge reports the container only if that is the scarcer resource.
    const { resource, used, limit } = memory(reserve);
    return resource !== 'container' || Math.min(used, (1 + states) * (used - reserve)) < limit;
  };
  const fits = (states: number): boolean =>
    states * estimate < NEGLIGIBLE_BYTES || (fitsHeap(states) && fitsContainer(states));

  let copies = wanted;
  while (copies > 0 && !fits(copies + 1)) copies--;
  return copies;
}
