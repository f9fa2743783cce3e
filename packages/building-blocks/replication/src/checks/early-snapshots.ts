/**
 * The log and the last log snapshot still hold the values that were deleted or replaced since. A member therefore takes
 * its next snapshot early in two cases:
 *
 * - Its heap is half used, and the snapshot shares values with the state. Overwrites could then fill the other half, so
 *   snapshots move off the heap.
 * - Its container is short of memory, and enough has been deleted or replaced.
 */
import type { MemoryReading } from '@troupe/actors/internal';
import type { MachineCommand, MachineResult, RunningMachine } from '@troupe/state-machine';
import { pagesIn } from '@troupe/state-machine/internal';
import { isBlock, sizeOfBlock } from '../block.ts';
import type { MemberMemory } from './member-memory.ts';

const HEAP_SHARE_MAX = 0.5;
/** The share of the limit below which a state is not worth moving. */
const STATE_SHARE_MIN = 0.02;
/** A larger state keeps its restored snapshot off the heap, because the log is replayed before another can be taken. */
const RESTORED_SHARE_MAX = 0.15;
/** The share of the container's limit that a snapshot must be expected to release. */
const RELEASED_SHARE = { high: 0.08, full: 0.03 } as const;

export class EarlySnapshots {
  readonly #memory: MemberMemory;
  readonly #running: RunningMachine;
  readonly #request: () => Promise<unknown>;
  /** The size of the state at the last snapshot, plus that of the commands since. */
  #heldBytes = 0;
  #isShared = false;
  #isRequested = false;

  /** @param request asks the member's core for a snapshot. It never rejects. */
  constructor(memory: MemberMemory, running: RunningMachine, request: () => Promise<unknown>) {
    this.#memory = memory;
    this.#running = running;
    this.#request = request;
    running.onDecoded = () => {
      memory.refresh();
      const { reading } = memory;
      if (reading?.resource !== 'heap') return;
      running.copiesValues ||= this.#isHeapShort(reading) || (memory.size() ?? 0) > RESTORED_SHARE_MAX * reading.limit;
    };
  }

  onApplied(command: MachineCommand, result: MachineResult): void {
    const kept = 'data' in result ? result.data : command.kind === 'restore' && command.data;
    if (kept) this.#isShared = pagesIn(kept).some((page) => 'frame' in page);
    if (command.kind === 'restore' || (command.kind === 'snapshot' && !command.goesOn))
      this.#heldBytes = this.#memory.size() ?? 0;
    if (command.kind !== 'apply') return;
    for (const { data } of command.commands) this.#heldBytes += isBlock(data) ? sizeOfBlock(data) : 0;
    const { reading } = this.#memory;
    if (reading === undefined || this.#isRequested) return;
    if (this.#isHeapShort(reading)) this.#running.copiesValues = true;
    if (!(this.#isShared && this.#running.copiesValues) && !this.#releasesEnough(reading)) return;
    this.#isRequested = true;
    void this.#request().then(() => {
      this.#isRequested = false;
    });
  }

  #isHeapShort({ resource, used, limit }: MemoryReading): boolean {
    return resource === 'heap' && used > HEAP_SHARE_MAX * limit && (this.#memory.size() ?? 0) > STATE_SHARE_MIN * limit;
  }

  #releasesEnough({ resource, level, limit }: MemoryReading): boolean {
    if (resource !== 'container' || level === 'ok') return false;
    return this.#heldBytes - (this.#memory.size() ?? this.#heldBytes) > RELEASED_SHARE[level] * limit;
  }
}
