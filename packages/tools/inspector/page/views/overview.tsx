import type { HealthRow, NodeSample, Overview } from '../../src/answers.ts';
import { Chart } from '../chart.tsx';
import { bytes, clock, colourOf, compact, count, plural } from '../format.ts';
import { type Metric, nodeLabel } from '../history.ts';
import { Action, Badge, Card, Empty, Notice, Swatch, Table } from '../parts.tsx';
import type { ViewProps } from '../view.tsx';

const percent = (value: number): string => `${compact(value)}%`;
const integer = (value: number): string => (Number.isInteger(value) ? compact(value) : '');

const CHARTS: readonly (readonly [Metric, title: string, format: (value: number) => string, scale: number])[] = [
  ['rate', 'Messages per second', compact, 10],
  ['cpu', 'CPU', percent, 10],
  ['heap', 'Heap memory', bytes, 20e6],
  ['depth', 'Mailbox depth', integer, 4],
  ['restarts', 'Restarts', integer, 4],
];

export function OverviewView({ overview, history: { points, lastSeen } }: ViewProps) {
  const nodes = overview.processes.flatMap(({ name: process, overview: { nodes = [], access } = {} }) =>
    nodes.map((node) => ({ ...node, process, label: nodeLabel(overview, process, node.name), access })),
  );
  const labels = nodes.map(({ label }) => label);
  const latest = points.at(-1)?.nodes;
  const show = (label: string, metric: Metric, format: (value: number) => string): string => {
    const value = latest?.get(label)?.[metric];
    return value === undefined ? '–' : format(value);
  };
  const totalOf = (metric: Metric): number =>
    metric === 'restarts'
      ? nodes.reduce((sum, { restarts, crashes }) => sum + restarts + crashes, 0)
      : labels.reduce((sum, label) => sum + (latest?.get(label)?.[metric] ?? 0), 0);
  const departed = [...lastSeen].filter(([name]) => !overview.processes.some((process) => process.name === name));
  return (
    <>
      {departed.length > 0 && (
        <Notice>
          No longer connected: {departed.map(([name, at]) => `process ${name} (${clock(at)})`).join(', ')}.
        </Notice>
      )}
      <p class="legend">
        {labels.map((label, index) => (
          <span key={label}>
            <Swatch colour={colourOf(index)} />
            {label}
          </span>
        ))}
      </p>
      <div class="charts">
        <Health overview={overview} />
        {CHARTS.map(([metric, title, format, scale]) => (
          <Chart key={metric} {...{ metric, title, format, scale, labels, points }} total={format(totalOf(metric))} />
        ))}
      </div>
      <Card title="Nodes" label="Nodes" aside={overview.cluster && `Cluster ${overview.cluster}`}>
        <Table
          head={['Node', 'Status', '#Actors?', '#Messages/s', '#CPU?', '#Heap?', '#Queued?', '#Restarts?', '#']}
          rows={nodes.map(({ label, name, process, access, ...node }, index) => [
            label,
            <span key="name" class="name">
              <Swatch colour={colourOf(index)} />
              {label}
            </span>,
            <Badge key="status" status={statusOf(node)} />,
            count(node.actors),
            show(label, 'rate', compact),
            show(label, 'cpu', percent),
            show(label, 'heap', bytes),
            count(node.depth),
            count(node.restarts + node.crashes),
            name !== 'main' && node.isUp && (
              <Action
                key="kill"
                name="kill"
                params={{ process, node: name }}
                done={`Killed ${label}.`}
                isAllowed={access?.actions === true}
                isDestructive
              >
                Kill
              </Action>
            ),
          ])}
        />
      </Card>
      <Incidents overview={overview} />
    </>
  );
}

const statusOf = ({ isUp, cpu }: Pick<NodeSample, 'isUp' | 'cpu'>): string =>
  !isUp ? 'down' : cpu === undefined ? 'not-answering' : 'up';

function Health({ overview: { processes, cluster } }: { overview: Overview }) {
  const parts = processes.flatMap(({ name, overview, error = '' }): HealthRow[] => {
    if (overview === undefined) return [{ type: 'process', name, state: 'unreachable', reason: error }];
    return overview.health.map((part) => (cluster === null ? part : { ...part, name: `${part.name} in ${name}` }));
  });
  const problems = parts.filter(({ state }) => state !== 'ok');
  const services = processes.flatMap(({ overview }) => overview?.services ?? []);
  const kinds = [...new Set(services.map(({ kind }) => kind))];
  return (
    <section class="card chart health" aria-label="Health">
      <header>
        <span>Health</span>
        <strong>{problems.length === 0 ? 'All checks pass' : plural(problems.length, 'problem')}</strong>
      </header>
      {problems.length === 0 ? (
        <div>
          <p>{services.length === 0 ? 'No service is running.' : `${plural(services.length, 'service')} running`}</p>
          <p class="chips">
            {kinds.map((kind) => (
              <span key={kind}>{kind}</span>
            ))}
          </p>
        </div>
      ) : (
        <ul>
          {problems.map(({ type, kind, name, state, reason }) => (
            <li key={`${type} ${kind} ${name}`}>
              <details>
                <summary>
                  <Badge status={state} /> <b>{`${kind ?? type} ${name}`}</b> <span>{reason}</span>
                </summary>
                <p>{reason}</p>
              </details>
            </li>
          ))}
        </ul>
      )}
    </section>
  );
}

function Incidents({ overview }: { overview: Overview }) {
  const incidents = overview.processes
    .flatMap(({ name, overview: { incidents = [] } = {} }) =>
      incidents.map((incident) => ({ ...incident, subject: nodeLabel(overview, name, incident.subject) })),
    )
    .sort((a, b) => b.at - a.at)
    .slice(0, 12);
  return (
    <Card title="Recent failures">
      {incidents.length === 0 ? (
        <Empty title="None">No actor or node has failed since the inspector started.</Empty>
      ) : (
        <ul class="log">
          {incidents.map(({ at, subject, text }) => (
            <li key={`${at} ${subject} ${text}`}>
              <time>{clock(at)}</time>
              <b>{subject}</b>
              <span>{text}</span>
            </li>
          ))}
        </ul>
      )}
    </Card>
  );
}
