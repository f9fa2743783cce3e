import type { ComponentChildren } from 'preact';
import type { EntityDetail, EntityList, Params } from '../../src/answers.ts';
import { usePoll } from '../api.ts';
import { bytes, count, relative } from '../format.ts';
import { asChoices, Card, CursorPager, Empty, Facts, Loaded, Search, Select, Split, Table, Values } from '../parts.tsx';
import { linkWith } from '../route.ts';
import { ForService, type ViewProps } from '../view.tsx';

export const EntitiesView = (props: ViewProps) => (
  <ForService {...props} kind="entity" noun="entities">
    {(service, picker) => <Entities service={service} picker={picker} params={props.params} />}
  </ForService>
);

function Entities({ service, picker, params }: { service: Params; picker: ComponentChildren; params: Params }) {
  const { type, search, after, id } = params;
  const list = usePoll<EntityList>('entities', { ...service, type, search, after }, 2_000);
  const types = asChoices(list.data?.types ?? []);
  return (
    <>
      <div class="toolbar">
        <Search label="Search by the start of a key" params={params} />
        {picker}
        {types.length > 0 && (
          <Select label="Definition" name="type" value={type ?? list.data?.type ?? undefined} choices={types} />
        )}
      </div>
      <Split detail={id !== undefined && <Detail key={`${type} ${id}`} query={{ ...service, type, id }} />}>
        <Card>
          <Loaded of={list}>
            {({ rows, next, type: listed }) => (
              <>
                {rows.length === 0 ? (
                  <Empty title="No saved entities">
                    {search ? 'No key starts with this text.' : 'An entity appears when it has saved a state.'}
                  </Empty>
                ) : (
                  <Table
                    head={['Key']}
                    selected={id}
                    rows={rows.map((key) => [
                      key,
                      <a
                        key="key"
                        class="name"
                        href={linkWith({ service: service['name'], type: listed ?? undefined, id: key })}
                      >
                        {key || '(empty key)'}
                      </a>,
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

const Detail = ({ query }: { query: Params }) => (
  <Loaded of={usePoll<EntityDetail>('entity', query)}>
    {(entity) => (
      <>
        <h2>{entity.id}</h2>
        <Facts
          of={{
            Definition: entity.type,
            Version: entity.version,
            Size: bytes(entity.bytes),
            Inbox: count(entity.inbox),
            Outbox: count(entity.outbox),
            'Set aside': count(entity.setAside),
          }}
        />
        <Values values={entity.values} />
        <h3>Reminders</h3>
        {entity.reminders.length === 0 ? (
          <p class="none">None</p>
        ) : (
          <Table
            head={['Name', 'Handler', 'Due', 'Repeats', '#Failures?']}
            rows={entity.reminders.map(({ name, handler, dueAt, repeats, failures }) => [
              name,
              name,
              handler,
              relative(dueAt),
              repeats,
              failures,
            ])}
          />
        )}
      </>
    )}
  </Loaded>
);
