import type { Params, ScheduleRow } from '../../src/answers.ts';
import { usePoll } from '../api.ts';
import { relative } from '../format.ts';
import { Action, Card, Table } from '../parts.tsx';

/** The cron schedules of a queue or a workflow, if it has any. */
export function Schedules({ query }: { query: Params }) {
  const { data = [] } = usePoll<ScheduleRow[]>('schedules', query, 2_000);
  if (data.length === 0) return null;
  return (
    <Card title={`Schedules of ${query['type']}`} label="Schedules">
      <Table
        head={['Name', 'Cron', 'Time zone?', 'Overlap?', '#Next', '#']}
        rows={data.map(({ id, cron, timeZone, overlap, nextAt }) => [
          id,
          id,
          <code key="cron">{cron}</code>,
          timeZone,
          overlap,
          relative(nextAt),
          <Action key="delete" name="unschedule" params={{ ...query, id }} done={`Deleted ${id}.`} isDestructive>
            Delete
          </Action>,
        ])}
      />
    </Card>
  );
}
