/** Sagas and workflows: a list of runs, and the steps of one. */

import type { ComponentChildren } from 'preact';
import type { Params, RunDetail, RunList, RunStep } from '../../src/answers.ts';
import { usePoll } from '../api.ts';
import { duration, plural, relative } from '../format.ts';
import {
  Action,
  asChoices,
  Badge,
  Card,
  CursorPager,
  Empty,
  Facts,
  Loaded,
  Search,
  Select,
  Split,
  Table,
  toneOf,
  Values,
} from '../parts.tsx';
import { linkWith } from '../route.ts';
import { ForService, type ViewProps } from '../view.tsx';
import { Schedules } from './schedules.tsx';

const viewOf = (kind: string) => (props: ViewProps) => (
  <ForService {...props} kind={kind} noun={`${kind}s`}>
    {(service, picker) => <Runs service={service} picker={picker} params={props.params} />}
  </ForService>
);

export const SagasView = viewOf('saga');
export const WorkflowsView = viewOf('workflow');

function Runs({ service, picker, params }: { service: Params; picker: ComponentChildren; params: Params }) {
  const { type, status, search, after, id } = params;
  const list = usePoll<RunList>('runs', { ...service, type, status, search, after }, 2_000);
  const { types = [], statuses = [] } = list.data ?? {};
  return (
    <>
      <div class="toolbar">
        <Search label="Search by the start of an id" params={params} />
        {picker}
        {service['kind'] === 'workflow' && types.length > 0 && (
          <Select label="Workflow" name="type" value={type ?? types[0]} choices={asChoices(types)} />
        )}
        <Select label="Status" name="status" value={status} choices={[['', 'Any status'], ...asChoices(statuses)]} />
      </div>
      {service['kind'] === 'workflow' && types.length > 0 && (
        <Schedules key={type} query={{ ...service, type: type ?? types[0] }} />
      )}
      <Split detail={id !== undefined && <Detail key={`${type} ${id}`} run={{ ...service, type, id }} />}>
        <Card>
          <Loaded of={list}>
            {({ rows, next }) => (
              <>
                {rows.length === 0 ? (
                  <Empty title="No runs">
                    {next !== null
                      ? 'None matches so far. Continue with the next page.'
                      : (search ?? status)
                        ? 'None matches.'
                        : 'None has been started.'}
                  </Empty>
                ) : (
                  <Table
                    head={['Id', 'Status', '#Started', '#Took?']}
                    selected={id}
                    rows={rows.map((run) => [
                      run.id,
                      <a
                        key="id"
                        class="name"
                        href={linkWith({ service: service['name'], type: run.type, id: run.id })}
                      >
                        {run.id}
                      </a>,
                      <Badge key="status" status={run.status} />,
                      relative(run.startedAt),
                      run.endedAt === undefined ? '–' : duration(run.endedAt - run.startedAt),
                    ])}
                  />
                )}
                <CursorPager params={params} next={next} />
              </>
            )}
          </Loaded>
        </Card>
      </Split>
    </>
  );
}

const Detail = ({ run: query }: { run: Params }) => (
  <Loaded of={usePoll<RunDetail>('run', query)}>
    {(run) => (
      <>
        <h2>{run.id}</h2>
        <Facts
          of={{
            [query['kind'] === 'saga' ? 'Service' : 'Workflow']: run.type,
            Status: <Badge status={run.status} />,
            Started: relative(run.startedAt),
            ...(run.generation !== undefined && { 'Continued as new': plural(run.generation, 'time') }),
          }}
        />
        {run.error !== undefined && <p class="error">{run.error}</p>}
        <div class="actions">
          {run.canRetry && (
            <Action name="retry" params={query} done={`Retrying ${run.id}.`}>
              Retry
            </Action>
          )}
          {run.canCancel && (
            <Action name="cancel" params={query} done={`Cancelling ${run.id}.`} isDestructive>
              Cancel run
            </Action>
          )}
        </div>
        <h3>Steps</h3>
        {run.omitted > 0 && <p class="none">{plural(run.omitted, 'earlier step')} not shown</p>}
        {run.steps.length === 0 && <p class="none">None yet</p>}
        <Steps run={run} />
        <Values values={run.values} />
      </>
    )}
  </Loaded>
);

function Steps({ run: { steps } }: { run: RunDetail }) {
  const now = Date.now();
  const timed = steps.filter(({ startedAt }) => startedAt !== undefined);
  const begin = Math.min(...timed.map(({ startedAt = now }) => startedAt));
  const span = Math.max(1, ...timed.map(({ endedAt = now }) => endedAt - begin));
  const barOf = (from: number, to = now) => ({
    left: `min(100% - 3px, ${(100 * (from - begin)) / span}%)`,
    width: `${(100 * (to - from)) / span}%`,
  });
  return (
    <ol class="steps" aria-label="Steps">
      {steps.map((step, index) => (
        <li key={index} class={toneOf(step.status)}>
          <div>
            <b>{step.name}</b>
            <small>{summaryOf(step, now)}</small>
          </div>
          {step.startedAt !== undefined && (
            <div class="bar">
              <i style={barOf(step.startedAt, step.endedAt)} />
            </div>
          )}
          {step.error !== undefined && <p>{step.error}</p>}
        </li>
      ))}
    </ol>
  );
}

function summaryOf({ status, failures, startedAt, endedAt, dueAt }: RunStep, now: number): string {
  const took = startedAt !== undefined && duration(Math.max(0, (endedAt ?? now) - startedAt));
  const due = dueAt !== undefined && endedAt === undefined && `due ${relative(dueAt)}`;
  return [status === 'pending' ? 'not started' : status, failures > 0 && plural(failures, 'failure'), due || took]
    .filter(Boolean)
    .join(' · ');
}
