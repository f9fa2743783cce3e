/** Exchanges the records of a group over direct links. A report counts only for the party whose link has carried it. */
import type { NodeId } from '@troupe/protocol';
import { isReport, type RecordReport, type ReportChannel } from '@troupe/service-kit/internal';
import type { Dialer } from '../links/dialer.ts';

const MACHINE_LENGTH_MAX = 1_000;

export function reportChannel(dialers: ReadonlyMap<NodeId, Dialer>): ReportChannel {
  return {
    forgetProcesses() {},
    watch(onAppeared) {
      for (const { onConnected } of dialers.values()) onConnected.add(onAppeared);
      return () => {
        for (const { onConnected } of dialers.values()) onConnected.delete(onAppeared);
      };
    },
    async exchange(record, timeout, listener) {
      const answers = [...dialers].map(async ([id, dialer]) => {
        const report = reportOf(id, await dialer.request({ kind: 'record', record }, timeout).catch(() => undefined));
        if (report !== undefined) listener(id, report);
        return report !== undefined;
      });
      return (await Promise.all(answers)).every(Boolean);
    },
  };
}

/** Validates a report. Its origin is dropped: each party draws its own, and the roster identifies the group. */
export function reportOf(sender: string, value: unknown): RecordReport | undefined {
  if (!isReport(value) || value.self !== sender || (value.machine?.length ?? 0) > MACHINE_LENGTH_MAX) return undefined;
  return { ...value, origin: undefined };
}
