/** The check before a deployment: tries new code on stored data, without any effect. */

import { mustHaveOnly, optionInvalid, type System } from '@troupe/actors';
import { mustBeFunction } from '@troupe/actors/host';
import type { AnyEntityDefinition, DataSource, EntityId } from '@troupe/entity';
import { decodeOn } from '@troupe/entity/extension';
import {
  decodeRecord,
  type EntityType,
  entityPart,
  openReader,
  type StoreReader,
  savedDefinitions,
  savedEntities,
  stagedMessages,
  tryEntity,
  unsentMessages,
} from '@troupe/entity/internal';
import type { QueueDefinitions } from '@troupe/queue';
import { entitiesOf, savedJobs } from '@troupe/queue/internal';
import type { AnyWorkflow } from '@troupe/workflow';
import { type RunState, tryRun, workflowPart } from '@troupe/workflow/internal';

/** The options of `preflight`. */
export interface PreflightOptions {
  /** A backup, the directory of a stopped store, or a PostgreSQL store, which may be in use. */
  readonly source: DataSource;
  /** The new code's definitions of entities. */
  readonly entities?: readonly AnyEntityDefinition[];
  /** The new code's queues and topics. */
  readonly queues?: QueueDefinitions;
  /** The new code's workflows, including their children. */
  readonly workflows?: readonly AnyWorkflow[];
  /** The names of definitions whose data is not checked, because they were removed on purpose. */
  readonly ignore?: readonly string[];
  /** Called with the counts so far, after every 10,000 records. */
  readonly onProgress?: (counts: PreflightReport['counts']) => void;
}

/** An entity, a run or a queue's jobs that the new code could not continue. */
export interface PreflightFinding {
  /** A warning is about a run that is already parked, or that would park only if it had to be undone. */
  readonly level: 'error' | 'warning';
  /** Whether it is about an entity, a run or the jobs of a queue. */
  readonly kind: 'entity' | 'run' | 'job';
  /** The name of the entity's definition, the workflow, the queue, or `topic/subscription`. */
  readonly definition: string;
  /** The entity's key, or the run's id. It is empty for jobs. */
  readonly key: string;
  /** What would happen. */
  readonly message: string;
}

/** The result of `preflight`. */
export interface PreflightReport {
  /** Whether there was no error. */
  readonly ok: boolean;
  /** The numbers of entities, of those among them that need a migration, of unfinished runs, and of findings. */
  readonly counts: Readonly<Record<'entities' | 'outdated' | 'runs' | 'errors' | 'warnings', number>>;
  /** The first 100 errors and the first 100 warnings of each definition. */
  readonly findings: readonly PreflightFinding[];
}

type Counts = Record<keyof PreflightReport['counts'], number>;
type Problem = Pick<PreflightFinding, 'level' | 'message'> | undefined;

const FINDINGS_MAX = 100;
const PROGRESS_RECORDS = 10_000;
const RUNS = 'workflow:';
const REMOVED: Problem = { level: 'error', message: 'The new code does not have its definition.' };

/**
 * Replays every unfinished run and tries every migration with new code. It runs no step, handler or hook, and saves
 * nothing. `troupe preflight` calls it.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, or an error of the store
 * @example
 * ```ts
 * import { preflight } from 'troupe/durable';
 *
 * const { ok, findings } = await preflight(system, { source: { backup: 'last-night.backup' }, workflows: [Order] });
 * ```
 */
export async function preflight(system: System, options: PreflightOptions): Promise<PreflightReport> {
  mustHaveOnly('preflight', options, ['source', 'entities', 'queues', 'workflows', 'ignore', 'onProgress']);
  const { source, entities = [], queues = [], workflows = [], ignore = [], onProgress = () => {} } = options;
  mustBeFunction('onProgress', onProgress);
  if (!Array.isArray(ignore) || !ignore.every((name) => typeof name === 'string'))
    throw optionInvalid('ignore', 'a list of names', ignore);
  const queueTypes = queues?.length === 0 ? [] : entitiesOf(queues);
  const known = [...entityPart(entities).entities, ...queueTypes, ...workflowPart(workflows).entities] as EntityType[];
  await using reader = await openReader(source);
  const check = new Check(system, reader, workflows, (type, kind) => undeliverable(reader, known, ignore, type, kind));
  const findings: PreflightFinding[] = [];
  let records = 0;
  for (const stored of await reader.types()) {
    const kind = stored.startsWith(RUNS) ? 'run' : 'entity';
    const definition = kind === 'run' ? stored.slice(RUNS.length) : stored;
    // The application has no code in a queue, a schedule or another entity of Troupe's own.
    if (definition.includes(':') || stored.startsWith(`${RUNS}troupe.`) || ignore.includes(definition)) continue;
    const type = known.find(({ name }) => name === stored);
    if (type?.durable === false) continue;
    const listed = { error: 0, warning: 0 };
    for await (const [key, record] of reader.records(stored)) {
      const problem = await check[kind]({ type: stored, key }, record, type);
      if (++records % PROGRESS_RECORDS === 0) onProgress({ ...check.counts });
      if (problem === undefined) continue;
      check.counts[`${problem.level}s`]++;
      if (listed[problem.level]++ < FINDINGS_MAX) findings.push({ ...problem, kind, definition, key });
    }
  }
  const isRemoved = (name: string): boolean => !ignore.includes(name) && !workflows.some((each) => each.name === name);
  for await (const finding of futureRuns(reader, isRemoved)) {
    check.counts.errors++;
    findings.push({ level: 'error', kind: 'run', ...finding });
  }
  for await (const finding of abandonedJobs(reader, queues, ignore)) {
    check.counts[`${finding.level}s`]++;
    findings.push(finding);
  }
  return { ok: check.counts.errors === 0, counts: check.counts, findings };
}

/** Yields the schedules of removed workflows, and for each the first message that a SQL transaction has left for it. */
async function* futureRuns(
  reader: StoreReader,
  isRemoved: (workflow: string) => boolean,
): AsyncIterable<Pick<PreflightFinding, 'definition' | 'key' | 'message'>> {
  const query = { definition: 'troupe.schedules', onUnreadable() {} };
  for await (const { key: definition, state } of savedEntities(reader, 'workflow', query))
    for (const key of isRemoved(definition) ? (state as { all: Map<string, unknown> }).all.keys() : [])
      yield { definition, key, message: 'This is a schedule, and the new code does not have its workflow.' };
  for (const definition of (await savedDefinitions(reader, 'workflow')).filter(isRemoved))
    for await (const [, key] of stagedMessages(reader, RUNS + definition)) {
      yield {
        definition,
        key,
        message: 'It has a message from a transaction, and the new code does not have its workflow.',
      };
      break;
    }
}

/** Yields one finding for each removed queue or subscription that has jobs. Dead letters alone are a warning. */
async function* abandonedJobs(
  reader: StoreReader,
  queues: QueueDefinitions,
  ignore: readonly string[],
): AsyncIterable<PreflightFinding> {
  for (const name of await savedDefinitions(reader, 'queue')) {
    if (ignore.includes(name)) continue;
    const queue = queues.find((each) => each.name === name);
    const kept = queue?.kind === 'topic' ? queue.lanes.map((lane) => `${name}/${lane}`) : queue ? [name] : [];
    const isKept = (definition: string): boolean => kept.includes(definition) || ignore.includes(definition);
    const levels = new Map<string, PreflightFinding['level']>();
    const query = { definition: name, skips: isKept, onUnreadable: () => {} };
    for await (const { definition, status } of savedJobs(reader, query))
      levels.set(definition, status === 'dead' ? (levels.get(definition) ?? 'warning') : 'error');
    for (const [definition, level] of levels) {
      const message = `It has ${level === 'error' ? 'unfinished jobs' : 'dead letters'}, and the new code does not have its definition.`;
      yield { level, kind: 'job', definition, key: '', message };
    }
  }
}

/** Returns the problem of a message in an outbox, if the new code could not receive it. */
function undeliverable(
  reader: StoreReader,
  known: readonly EntityType[],
  ignore: readonly string[],
  type: string,
  kind: string,
): Problem {
  const definition = type.slice(type.indexOf(':') + 1);
  const isService = definition !== type;
  const receiver = known.find(({ name }) => name === type);
  if (receiver === undefined) {
    // The receiver may be Troupe's own, or belong to a separate service.
    const isElsewhere = reader.kind !== 'durable' && reader.kind !== (isService ? type.split(':')[0] : 'entity');
    if (isElsewhere || ignore.includes(definition) || (isService && definition.startsWith('troupe.'))) return undefined;
    return { level: 'error', message: `It has an unsent message for ${definition}, which the new code does not have.` };
  }
  if (isService || (receiver.handlers.get(kind)?.mode ?? 'stream') !== 'stream') return undefined;
  const message = `It has an unsent message for the handler '${kind}', which ${definition} does not have.`;
  return { level: 'error', message };
}

class Check {
  readonly counts: Counts = { entities: 0, outdated: 0, runs: 0, errors: 0, warnings: 0 };
  private readonly system: System;
  private readonly reader: StoreReader;
  private readonly workflows: readonly AnyWorkflow[];
  private readonly checkMessage: (type: string, kind: string) => Problem;

  constructor(
    system: System,
    reader: StoreReader,
    workflows: readonly AnyWorkflow[],
    checkMessage: Check['checkMessage'],
  ) {
    this.checkMessage = checkMessage;
    this.system = system;
    this.reader = reader;
    this.workflows = workflows;
  }

  entity(id: EntityId, bytes: Uint8Array, type: EntityType | undefined): Promise<Problem> {
    return this.guarded(id, async (items) => {
      const record = decodeRecord(id.type, bytes);
      const { expiresAt, inbox, outbox } = record.extras ?? {};
      if (expiresAt !== undefined && inbox === undefined && outbox === undefined) return undefined;
      this.counts.entities++;
      if (type === undefined) return REMOVED;
      if (await tryEntity(this.system.kernel, type, record, items)) this.counts.outdated++;
      return await this.outbox(id, record);
    });
  }

  run(id: EntityId, bytes: Uint8Array): Promise<Problem> {
    const { system, workflows } = this;
    return this.guarded(id, async (items) => {
      const record = decodeRecord(id.type, bytes);
      const unsent = await this.outbox(id, record);
      if (record.extras?.expiresAt !== undefined) return unsent;
      const state = decodeOn(system.kernel, 'workflow', record.state) as RunState;
      if (state.endedAt !== undefined && state.next === undefined) return unsent;
      this.counts.runs++;
      const workflow = workflows.find(({ name }) => RUNS + name === id.type);
      if (workflow === undefined) return REMOVED;
      const problem = await tryRun(system.kernel, workflow, workflows, { id: id.key, state, items });
      return problem?.level === 'error' ? problem : (unsent ?? problem);
    });
  }

  private async outbox(id: EntityId, record: ReturnType<typeof decodeRecord>): Promise<Problem> {
    for await (const [type, kind] of unsentMessages(this.reader, id, record)) {
      const problem = this.checkMessage(type, kind);
      if (problem !== undefined) return problem;
    }
    return undefined;
  }

  /** Turns an error into a problem, unless it is the store's: the check has then failed, and not the code. */
  private async guarded(
    id: EntityId,
    check: (items: (prefix?: string) => ReturnType<StoreReader['items']>) => Promise<Problem>,
  ): Promise<Problem> {
    const { reader } = this;
    let hasStoreFailed = false;
    async function* items(prefix?: string): ReturnType<StoreReader['items']> {
      try {
        yield* reader.items(id, prefix);
      } catch (error) {
        hasStoreFailed = true;
        throw error;
      }
    }
    try {
      return await check(items);
    } catch (error) {
      if (hasStoreFailed) throw error;
      return { level: 'error', message: String((error as Error)?.message ?? error) };
    }
  }
}
