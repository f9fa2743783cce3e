/** Compares what a topic reports and stores with the reference. */
import { decodeSaved, type StoreReader } from '@troupe/entity/internal';
import type { MessageState, StoredMessage } from '@troupe/queue';
import { savedJobs } from '@troupe/queue/internal';
import { collect, type Run } from '../model/run.ts';
import { ENTITY, type PlayedTopic } from './played-topic.ts';
import { byDelivery, type Message, type ReferenceLane } from './reference-lane.ts';

export const STATES: readonly MessageState[] = ['blocked', 'delayed', 'ready', 'active', 'dead'];

const sorted = <T extends { readonly id?: number }>(all: readonly T[]): T[] =>
  all.toSorted((a, b) => (a.id ?? 0) - (b.id ?? 0));

export const shown = ({
  id,
  payload,
  state,
  orderingKey,
  priority,
  enqueuedAt,
  attempts,
  runAt,
  error,
}: StoredMessage<unknown>): object => ({
  id,
  payload,
  state,
  key: orderingKey,
  priority,
  enqueuedAt,
  attempts,
  runAt,
  error: error?.code,
});

export const predicted = (
  { offset }: PlayedTopic,
  { id, payload, state, key, priority, enqueuedAt, attempts, dueAt, error }: Message,
): object => ({
  id,
  payload,
  state,
  key,
  priority,
  enqueuedAt,
  attempts,
  runAt: state === 'delayed' ? dueAt - offset : undefined,
  error,
});

/** Follows the deletion of tombstones, checks that no item is left over, and returns the ids with a separate payload. */
export async function verifyItems(run: Run, topic: PlayedTopic): Promise<Set<number>> {
  const items = await topic.items();
  const folders = Map.groupBy(items, ([key]) => key.slice(0, key.indexOf('/', 2)));
  const within = (...names: string[]) => names.flatMap((name) => folders.get(name) ?? []);
  const idsIn = (name: string): number[] => within(name).map(([key]) => Number(key.slice(name.length + 1)));
  for (const lane of topic.allLanes) {
    const { tombstones, source } = lane;
    const stored = within(...['r', 'b', 'delayed', 'suspect', 'x'].map((folder) => `${source.lane}/${folder}`));
    if (tombstones.length > 0 && stored.length < lane.messages.size) {
      const ids = stored.map(([, bytes]) => (decodeSaved(bytes) as Message).id);
      lane.turn++;
      for (const message of tombstones) if (!ids.includes(message.id)) lane.delete(message);
    }
    const keys = new Set([...lane.messages].flatMap(({ key, state }) => (state !== 'dead' && key) || []));
    const waiting = lane.inState('blocked', 'delayed', 'ready').map(({ id }) => id);
    const surplus = idsIn(`${source.lane}/a`).filter((id) => !waiting.includes(id));
    run.expect(
      'the stored messages, keys and surplus locators',
      [stored.length, within(`${source.lane}/k`).length, surplus],
      [lane.messages.size, keys.size, []],
    );
  }
  const ids = new Set(topic.allLanes.flatMap(({ messages }) => [...messages].map(({ id }) => id)));
  run.expect(
    'the surplus payloads',
    ['#p', '#n', '#c'].flatMap(idsIn).filter((id) => !ids.has(id)),
    [],
  );
  run.expect(
    'the expiry times, notes and intake',
    [within('#e').length, within('#j'), within('#q').slice(1)],
    [within('#i').length, [], []],
  );
  return new Set(idsIn('#p'));
}

export async function verifyCounts(run: Run, { queues, lanes, definition }: PlayedTopic): Promise<void> {
  const expected = lanes.map((lane) => {
    const { source, depth, completed, retried, isPaused } = lane;
    const counts = Object.fromEntries(STATES.map((state) => [state, lane.inState(state).length]));
    return {
      name: source.name,
      maxDepth: definition.queueSettings.maxDepth,
      depth,
      ...counts,
      completed,
      retried,
      ...(isPaused && { isPaused }),
    };
  });
  run.expect('the counts', await queues.list(), expected);
}

export async function verifyListing(run: Run, topic: PlayedTopic, lane: ReferenceLane): Promise<void> {
  const state = run.pick('state', [undefined, 'ready', ...STATES]);
  const listed = await collect(topic.queues.messages(lane.source, { state }));
  const expected = sorted(lane.inState(...(state ? [state] : STATES)));
  run.expect(
    'the listed messages',
    sorted(listed).map(shown),
    expected.map((each) => predicted(topic, each)),
  );
  const ready = listed.flatMap(({ id }) => expected.filter((each) => each.id === id && each.state === 'ready'));
  run.expect('the order of the ready messages', ready, ready.toSorted(byDelivery));
}

export async function verifyAge(run: Run, { queues, now, offset }: PlayedTopic, lane: ReferenceLane): Promise<void> {
  const age = await queues.oldestAge(lane.source);
  const ready = lane.inState('ready').sort(byDelivery);
  const fronts = [...Map.groupBy(ready, ({ priority }) => priority).values()].map(([first]) => first as Message);
  const isUnordered = fronts.some((front) => ready.some((each) => each !== front && byDelivery(each, front) === 0));
  if (isUnordered || lane.tombstones.some(({ state }) => state === 'ready')) return;
  const times = [...fronts, ...lane.timed(false).slice(0, 1)].map(({ enqueuedAt, dueAt }) =>
    Math.max(enqueuedAt + offset, dueAt),
  );
  run.expect('the age of the oldest message', age, now - Math.min(now, ...times, lane.timed(true)[0]?.dueAt ?? now));
}

/** Reads the jobs as `inspect` does, while one message may be damaged. @param incoming The messages in the intake. */
export async function verifySaved(
  run: Run,
  topic: PlayedTopic,
  incoming: readonly { lane: string; payload: string; key: string | undefined }[] = [],
): Promise<void> {
  const { store } = topic;
  const damaged = run.pick('damaged', [
    undefined,
    ...topic.allLanes.flatMap((lane) => lane.inState('dead').slice(0, 1)),
  ])?.id;
  const reader = {
    types: async () => [ENTITY.type],
    record: async () => undefined,
    async *records(type: string) {
      if (type === ENTITY.type) yield ['', (await store.load([ENTITY]))[0]];
    },
    async *items(_id: unknown, prefix: string) {
      for (const [key, value] of await topic.items(prefix))
        yield [key, Number(key.split('/x/')[1]) === damaged ? value.slice(0, 4) : value];
    },
    item: async (_id: unknown, item: string) => (await store.loadItems([{ ...ENTITY, item }]))[0],
  } as unknown as StoreReader;
  const definition = run.pick('definition', [undefined, 'Events', 'Events/x', 'Events/y']);
  const [status, prefix] = [
    run.pick('status', [undefined, undefined, 'incoming', run.pick('state', STATES)]),
    run.pick('prefix', ['', '', 'k']),
  ];
  const skipped = run.pick('skipped', ['', '', 'Events/y']);
  let reports = 0;
  const jobs = await collect(
    savedJobs(reader, {
      definition,
      status,
      prefix,
      skips: (name) => name === skipped,
      onUnreadable: () => void reports++,
    }),
  );
  for (const lane of topic.allLanes) {
    const { name } = lane.source;
    const stored = sorted(lane.inState(...STATES)).map(
      ({ id, state, key, attempts, enqueuedAt, payload, dueAt, error }) => ({
        ...{ id, status: state, orderingKey: key, attempts, enqueuedAt, payload, error },
        ...(state === 'delayed' && { runAt: dueAt - topic.offset }),
      }),
    );
    const waiting = incoming
      .filter((each) => each.lane === lane.source.lane)
      .map(({ payload, key }) => ({ status: 'incoming', orderingKey: key, attempts: 0, payload, error: undefined }));
    const selected = [...waiting, ...stored].filter(
      (job) => name !== skipped && name.startsWith(definition ?? '') && job.status === (status ?? job.status),
    );
    const readable = selected.filter((job) => !('id' in job && job.id === damaged && job.status === 'dead'));
    reports -= selected.length - readable.length;
    const found = sorted(jobs.filter((job) => job.definition === name)).map(({ definition: _name, ...job }) => ({
      ...job,
      error: job.error?.code,
    }));
    run.expect(
      'the saved jobs',
      found,
      readable.filter(({ orderingKey = '' }) => orderingKey.startsWith(prefix)),
    );
  }
  run.expect('the surplus reports of unreadable jobs', reports, 0);
}
