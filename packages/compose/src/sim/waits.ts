/** Describes the generators that still wait at the end of a run. */
import type { AnyShape } from '@troupe/protocol';
import type { NodeView } from '@troupe/sim';
import { missingIn, roundsOf } from '../core/caller.ts';
import { findTests, nameOf, titleOf } from '../core/execution.ts';
import type { NestedCore } from '../core/nested-cores.ts';
import type { MemberState, Round, Task } from '../core/state.ts';

const LINES_MAX = 12;
const CONDITION_LENGTH_MAX = 120;

type Nodes = readonly NodeView<AnyShape>[];

/** Returns a line for each wait of the selected tasks, without repeats. Each begins with a line break. */
export function describeWaits(nested: readonly NestedCore[], nodes: Nodes, selects = (_task: Task) => true): string {
  const lines = new Set<string>();
  for (const { program, path, stateIn } of nested)
    for (const node of nodes.filter(({ isUp, isByzantine }) => isUp && !isByzantine && program !== undefined)) {
      const state: MemberState = stateIn(node.state);
      const part = path.length === 0 ? '' : ` of ${path.join('.')}`;
      for (const task of state.tasks.values().filter(selects))
        for (const [, round] of roundsOf(state, task))
          lines.add(`\n${titleOf(task)}${part} at ${node.id} waits ${reasonOf(state, round)}${limitOf(round)}`);
    }
  // A call that waits for other members is usually the effect, and a condition the cause.
  const sorted = [...lines].sort((a, b) => Number(b.includes(' waits until ')) - Number(a.includes(' waits until ')));
  return sorted.slice(0, LINES_MAX).join('') + (lines.size > LINES_MAX ? `\n… and ${lines.size - LINES_MAX} more` : '');
}

/** Returns whether a generator in `start` or `upon` has yet to end. */
export function hasWaits(nested: readonly NestedCore[], nodes: Nodes): boolean {
  const waitsAt = (state: MemberState): boolean => state.tasks.values().some(({ cause }) => cause !== undefined);
  return nested.some(
    ({ program, stateIn }) => program && nodes.some(({ isUp, state }) => isUp && waitsAt(stateIn(state))),
  );
}

function limitOf({ wait: { timeout, members } }: Round): string {
  if (timeout === Infinity) return '';
  return members.length === 0 ? ` of ${timeout} ticks` : `, with a timeout of ${timeout} ticks`;
}

function reasonOf(state: MemberState, round: Round): string {
  const { wait } = round;
  if (wait.kind === 'until') {
    const text = `${findTests(state, round)?.original ?? 'its condition holds'}`.replaceAll(/\s+/g, ' ');
    return `until ${text.length > CONDITION_LENGTH_MAX ? `${text.slice(0, CONDITION_LENGTH_MAX)}…` : text}`;
  }
  const missing = missingIn(round);
  return `for ${nameOf(wait)}${missing.length === 0 ? '' : ` from ${missing.join(', ')}`}`;
}
