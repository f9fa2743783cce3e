import { useState } from 'preact/hooks';
import type { Recording } from '../../src/answers.ts';
import { diagramUrl, type Polled, request } from '../api.ts';
import { plural } from '../format.ts';
import { Card, Empty, Notice, Search, Select } from '../parts.tsx';
import type { ViewProps } from '../view.tsx';

const SECONDS = [1, 2, 5, 10].map((seconds) => [String(seconds), plural(seconds, 'second')] as const);
const LANES = [
  ['nodes', 'A lane for each node'],
  ['actors', 'A lane for each actor'],
] as const;

export function RecordView({ params, process }: ViewProps) {
  const { search, seconds = '1', lanes = process.nodes.length > 1 ? 'nodes' : 'actors' } = params;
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
  const record = async (): Promise<void> => {
    if (isRecording) return;
    setRecording(true);
    const recorded = request<Recording>('GET', 'record', { search, seconds, lanes }).then((data) => ({ data }));
    setResult(await recorded.catch((thrown: Error) => ({ error: thrown.message })));
    setRecording(false);
  };
  return (
    <>
      <div class="toolbar">
        <Search label="Only actors with this name or definition" params={params} />
        <Select label="Duration" name="seconds" value={seconds} choices={SECONDS} />
        <Select label="Lanes" name="lanes" value={lanes} choices={LANES} />
        <button type="button" class="primary" aria-busy={isRecording} onClick={record}>
          {isRecording ? 'Recording…' : 'Record'}
        </button>
      </div>
      {error !== undefined && <Notice>{error}</Notice>}
      {recording?.events ? (
        <Diagram recording={recording} />
      ) : (
        <Card>
          {recording ? (
            <Empty title="No messages">No matching actor sent or handled a message during that time.</Empty>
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

function Diagram({ recording: { id, events, omitted } }: { recording: Recording }) {
  const title =
    omitted === 0
      ? 'The whole recording'
      : `The last ${Math.ceil((100 * events) / (events + omitted))}% of the recording`;
  const link = (
    <a href={diagramUrl(id)} target="_blank" rel="noreferrer">
      Open in a new tab
    </a>
  );
  return (
    <Card title={title} aside={link}>
      <iframe key={id} title="Space-time diagram" sandbox="allow-scripts" src={diagramUrl(id)} />
    </Card>
  );
}
