/** Reduces the answers of the service and those of the reference to one form. */
import type { HistoryEntry, RunInfo } from '@troupe/workflow';
import { textOf } from './inputs.ts';
import type { Input } from './program.ts';
import { historyOf, storedText } from './reference/history.ts';
import type { ReferenceRun } from './reference/run.ts';

const line = (...fields: unknown[]): string => fields.map((field) => field ?? '-').join(' ');

export function actualInfo({ workflow: _workflow, id, pending, error, output, parent, ...others }: RunInfo): object {
  return {
    ...others,
    id: textOf(id),
    pending: pending.map((each) => line(each.kind, each.name, each.dueAt, each.failures, each.error?.code)),
    error: storedText(error),
    output: output && textOf(output),
    parent: parent && textOf(parent.id),
  };
}

/** @param isListed Whether to leave out the values, as `list` does. */
export function expectedInfo(run: ReferenceRun, isListed = false): object {
  const { id, status, startedAt, ended, generation, progress } = run;
  const pending = run.pending.map(({ kind, name, dueAt, failures, error }) =>
    line(kind, name, dueAt === 0 || dueAt === Infinity ? undefined : dueAt, failures, error),
  );
  return {
    status,
    startedAt,
    endedAt: ended?.at,
    ...(generation && { generation }),
    ...(ended?.unread && { unreadEvents: ended.unread }),
    ...(progress && !isListed && { progress }),
    id,
    pending: run.waitsForSlot ? [line('slot', '', undefined, 0, undefined)] : pending,
    error: storedText(run.parked ?? run.ending?.error),
    output: isListed ? undefined : ended?.output,
    parent: run.parent?.run.id,
  };
}

export function actualHistory(history: readonly HistoryEntry[]): string[] {
  return history.map(({ kind, name, status, startedAt, endedAt, attempts, value, error, child }) => {
    const shown =
      kind === 'start' ? (value as Input).program : kind === 'random' ? Math.floor(value as number) === 0 : value;
    return line(
      kind,
      name,
      status,
      startedAt,
      endedAt,
      attempts,
      textOf(shown),
      storedText(error),
      child && textOf(child.id),
    );
  });
}

export function expectedHistory({ turns, ended }: ReferenceRun): string[] {
  return historyOf(turns).map(({ kind, name, status, startedAt, endedAt, attempts, value, error, childId }) => {
    const shown = ended && status === 'pending' ? 'abandoned' : status;
    return line(
      kind,
      name,
      shown,
      startedAt,
      endedAt,
      attempts || undefined,
      String(value),
      storedText(error),
      childId,
    );
  });
}
