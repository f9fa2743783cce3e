import type { DeadLetters } from '../../src/answers.ts';
import { usePoll } from '../api.ts';
import { clock, count, plural } from '../format.ts';
import { Card, Empty, Loaded, Notice, OffsetPager, Segments } from '../parts.tsx';
import type { ViewProps } from '../view.tsx';

const REASONS: Readonly<Record<string, string>> = {
  stopped: 'The actor had stopped.',
  overflow: 'The mailbox was full.',
  coalesced: 'A newer message replaced it.',
  'node-down': 'The node was down.',
  quarantined: 'It crashed its node twice.',
  malformed: 'It could not be decoded.',
  revoked: 'The sender had been stopped or restarted.',
};

/** Explains why more dead letters were counted than are listed. */
function unlisted(number: number, counts: DeadLetters['counts'], status = 'lost-with-node'): string {
  const lost = Math.min(number, status === 'lost-with-node' ? (counts[status] ?? 0) : 0);
  return [
    lost > 0 && `Lost in a mailbox when a node exited: ${plural(lost, 'message')}, of which only the number is known.`,
    number > lost && `Counted, but not kept in the list: ${plural(number - lost, 'message')}.`,
  ]
    .filter(Boolean)
    .join(' ');
}

export function DeadLettersView({ params }: ViewProps) {
  const { status, offset } = params;
  return (
    <Loaded of={usePoll<DeadLetters>('dead-letters', { status, offset }, 2_000)}>
      {({ counts, rows, total }) => {
        const reasons = Object.entries(counts).map(([reason, n]) => [reason, `${reason} · ${count(n)}`] as const);
        const counted = Object.entries(counts).reduce(
          (sum, [reason, n]) => sum + (reason === (status ?? reason) ? n : 0),
          0,
        );
        return (
          <>
            {counted > total && rows.length > 0 && <Notice>{unlisted(counted - total, counts, status)}</Notice>}
            {reasons.length > 0 && (
              <div class="toolbar">
                <Segments label="Reason" name="status" value={status} choices={[['', 'All'], ...reasons]} />
              </div>
            )}
            <Card>
              {rows.length === 0 ? (
                <Empty title={counted === 0 ? 'No dead letters' : plural(counted, 'dead letter')}>
                  {counted > 0 && unlisted(counted, counts, status)}
                </Empty>
              ) : (
                <ul class="log">
                  {rows.map(({ at, id, message, reason, sender, values: [payload] }, index) => (
                    <li key={index}>
                      <time>{clock(at)}</time>
                      <span>
                        <b>{message}</b> to {id}
                        {sender !== null && ` from ${sender}`}
                        {payload?.value !== undefined && <code>{JSON.stringify(payload.value)}</code>}
                      </span>
                      <span class="reason">{REASONS[reason] ?? reason}</span>
                    </li>
                  ))}
                </ul>
              )}
              <OffsetPager params={params} total={total} />
            </Card>
          </>
        );
      }}
    </Loaded>
  );
}
