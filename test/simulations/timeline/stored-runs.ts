/** Reads the runs of a stopped store in memory. */
import type { System } from '@troupe/actors';
import type { EntityStore } from '@troupe/entity';
import { type StoreReader, savedEntities } from '@troupe/entity/internal';
import type { AnyWorkflow } from '@troupe/workflow';
import { type RunState, savedRuns, tryRun } from '@troupe/workflow/internal';
import { collect } from '../model/run.ts';
import { textOf } from './inputs.ts';
import type { ReferenceWorkflow } from './reference/workflow.ts';
import { actualHistory, actualInfo, expectedHistory, expectedInfo } from './views.ts';

type Findings = AsyncIterable<readonly [subject: string, value: unknown]>;

const ALL = 1e9;

const queryOf = (definition: string) => ({
  definition,
  onUnreadable({ message }: { readonly message: string }): never {
    throw new Error(message);
  },
});

export function predictStored(reference: ReferenceWorkflow): void {
  const runs = [...reference.runs.values()];
  for (const run of runs) {
    const { id } = run;
    reference.record(`the saved run ${id}`, expectedInfo(run));
    reference.record(`the saved history of ${id}`, expectedHistory(run));
  }
  reference.record('the number of parked runs', runs.filter(({ parked }) => parked).length);
}

export class StoredRuns {
  readonly #store: EntityStore;
  readonly #reader: StoreReader;

  constructor(store: EntityStore) {
    const reader: Pick<StoreReader, 'records' | 'items'> = {
      async *records(type, prefix = '') {
        for (const key of await store.keys(type, undefined, ALL))
          if (key.startsWith(prefix)) yield [key, (await store.load([{ type, key }]))[0] as Uint8Array];
      },
      async *items(id, start = '') {
        yield* (await store.listItems?.({ ...id, start, end: `${start}\x7f`, limit: ALL, bytes: ALL })) ?? [];
      },
    };
    this.#store = store;
    this.#reader = reader as StoreReader;
  }

  async *read(name: string): Findings {
    const reader = this.#reader;
    for await (const { history, ...info } of savedRuns(reader, queryOf(name))) {
      const [id, entries] = [textOf(info.id), await history()];
      yield [`the saved run ${id}`, actualInfo(info)];
      yield [`the saved history of ${id}`, actualHistory(entries)];
    }
    yield [
      'the number of parked runs',
      (await collect(savedRuns(reader, { ...queryOf(name), status: 'parked' }))).length,
    ];
  }

  async *preflight({ kernel }: System, workflow: AnyWorkflow): Findings {
    const type = `workflow:${workflow.name}`;
    for await (const saved of savedEntities(this.#reader, 'workflow', queryOf(workflow.name))) {
      const [id, state] = [saved.key, saved.state as RunState];
      if (state.endedAt !== undefined || state.turns === 0) continue;
      const items = (prefix: string) => this.#reader.items({ type, key: id }, prefix);
      const finding = await tryRun(kernel, workflow, [workflow], { id, state, items });
      yield [`preflight of ${textOf(id)}`, finding && `${finding.level} ${finding.message.split(':')[0]}`];
    }
  }

  /** Removes the runs of a workflow that is no longer predicted, with its schedules and slots. */
  async drop(name: string): Promise<void> {
    const [epoch = 0] = await this.#store.epochs([0]);
    for (const type of [name, 'troupe.slots', 'troupe.schedules'].map((each) => `workflow:${each}`))
      for (const key of await this.#store.keys(type, undefined, ALL))
        if (type.endsWith(name) || key.split('/')[0] === name)
          await this.#store.save([{ type, key, shard: 0, epoch, record: undefined, dueAt: undefined }]);
  }
}
