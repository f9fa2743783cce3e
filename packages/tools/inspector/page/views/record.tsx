import { useContext, useState } from 'preact/hooks';
import type { Recording } from '../../src/answers.ts';
import { diagramUrl, type Polled, request } from '../api.ts';
import { plural } from '../format.ts';
import { Card, Empty, Notice, Search, Select, Session } from '../parts.tsx';
import type { ViewProps } from '../view.tsx';

const SECONDS = [1, 2, 5, 10].map((seconds) => [String(seconds), plural(seconds, 'second')] as const);
const LANES = [
  ['nodes', 'A lane for each node'],
  ['actors', 'A lane for each actor'],
] as const;

export function RecordView({ params, process }: ViewProps) {
  const { seconds = '1', lanes = process.nodes.length > 1 ? 'nodes' : 'actors' } = params;
  const [{ data: recording, error }, setResult] = useState<Polled<Recording>>({});
  const [isRecording, setRecording] = useState(false);
  if (!process.access.trace)
    return (
      <Card>
        <Empty title="Tracing is off">
          Recording needs the option <code>trace</code>. Start the system with{' '}
          <code>{'createSystem({ trace: true })'}</code>.
        </Empty>
      </Card>
    );
  const record = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault();
    if (isRecording) return;
    // The URL follows the typed text only after a pause.
    const search = new FormData(event.target as HTMLFormElement).get('search') as string;
    setRecording(true);
    const recorded = request<Recording>('GET', 'record', { search, seconds, lanes }).then((data) => ({ data }));
    setResult(await recorded.catch((thrown: Error) => ({ error: thrown.message })));
    setRecording(false);
  };
  return (
    <>
      <form class="toolbar" onSubmit={record}>
        <Search label="Only actors with this name or definition" params={params} />
        <Select label="Duration" name="seconds" value={seconds} choices={SECONDS} />
        <Select label="Lanes" name="lanes" value={lanes} choices={LANES} />
        <button type="submit" class="primary" aria-busy={isRecording}>
          {isRecording ? 'Recording…' : 'Record'}
        </button>
      </form>
      {error !== undefined && <Notice>{error}</Notice>}
      {recording !== undefined && recording.incomplete.length > 0 && (
        <Notice>
          Events of {recording.incomplete.join(', ')} are missing, because they were overwritten before they could be
          read. Raise <code>trace.limit</code>.
        </Notice>
      )}
      {recording?.events ? (
        <Diagram recording={recording} />
      ) : (
        <Card>
          {recording ? (
            <Empty title="No messages">The recording has no message of a matching actor.</Empty>
          ) : (
            <Empty title="Nothing recorded yet">
              A recording shows which actor sent which message, without payloads.
            </Empty>
          )}
        </Card>
      )}
    </>
  );
}

function Diagram({ recording: { id, title } }: { recording: Recording }) {
  const url = diagramUrl(id, useContext(Session).theme);
  const link = (
    <a href={url} target="_blank" rel="noreferrer">
      Open in a new tab
    </a>
  );
  return (
    <Card title={title} aside={link}>
      <iframe key={url} title="Space-time diagram" sandbox="allow-scripts" src={url} />
    </Card>
  );
}
