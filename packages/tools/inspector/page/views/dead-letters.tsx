import type { DeadLetters } from '../../src/answers.ts';
import { usePoll } from '../api.ts';
import { clock, count } from '../format.ts';
import { Card, Empty, Loaded, OffsetPager, Segments } from '../parts.tsx';
import type { ViewProps } from '../view.tsx';

const REASONS: Readonly<Record<string, string>> = {
  stopped: 'The actor had stopped.',
  overflow: 'The mailbox was full.',
  coalesced: 'A newer message replaced it.',
  'node-down': 'The node was down.',
  'lost-with-node': 'It was in a mailbox when the node exited. Only the number of these is known.',
  quarantined: 'It crashed its node twice.',
  malformed: 'It could not be decoded.',
  revoked: 'The sender had been stopped or restarted.',
};

export function DeadLettersView({ params }: ViewProps) {
  const { status, offset } = params;
  return (
    <Loaded of={usePoll<DeadLetters>('dead-letters', { status, offset }, 2_000)}>
      {({ counts, rows, total }) => {
        const reasons = Object.entries(counts).map(([reason, n]) => [reason, `${reason} · ${count(n)}`] as const);
        return (
          <>
            {reasons.length > 0 && (
              <div class="toolbar">
                <Segments label="Reason" name="status" value={status} choices={[['', 'All'], ...reasons]} />
              </div>
            )}
            <Card>
              {rows.length === 0 ? (
                <Empty title="No dead letters to list">{REASONS[status ?? '']}</Empty>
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
