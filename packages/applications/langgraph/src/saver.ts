/** Implements LangGraph's checkpointer interface. */

import { isDeepStrictEqual } from 'node:util';
import {
  BaseCheckpointSaver,
  type ChannelVersions,
  type Checkpoint,
  type CheckpointListOptions,
  type CheckpointMetadata,
  type CheckpointPendingWrite,
  type CheckpointTuple,
  getCheckpointId,
  maxChannelVersion,
  type PendingWrite,
  type SerializerProtocol,
  TASKS,
  WRITES_IDX_MAP,
} from '@langchain/langgraph-checkpoint';
import { mustHaveOnly, optionInvalid, type System } from '@troupe/actors';
import { mustBeInteger } from '@troupe/service-kit';
import {
  type CheckpointHeader,
  type Document,
  type Serialized,
  type SplitDocument,
  splitDocument,
} from './document.ts';
import { prune } from './pruning.ts';
import { SaverAccess } from './saver-access.ts';
import { ID_LENGTH_MAX, Thread } from './thread.ts';
import { WriteOrder } from './write-order.ts';

/** Options of a `TroupeSaver`. */
export interface TroupeSaverOptions {
  /** Serializes values. @default LangGraph's own serializer */
  readonly serde?: SerializerProtocol;
}

/** @internal LangChain's `RunnableConfig`. */
type Config = CheckpointTuple['config'];

/** The document has one value for each write. */
interface WritesHeader {
  readonly taskId: string;
  readonly taskPath: string;
  readonly writes: readonly (readonly [channel: string, index: number])[];
}

/** Errors, interrupts and resumes have fixed negative indexes. */
const SPECIAL_INDEXES = new Map(Object.entries(WRITES_IDX_MAP));

/**
 * A LangGraph checkpointer that stores each thread in an entity. Every `put` and `putWrites` is atomic, and durable when it
 * resolves. While the entity or its store is unavailable, calls are retried for 30 seconds.
 *
 * @example
 * ```ts
 * import { TroupeSaver } from 'troupe/langgraph';
 *
 * const graph = builder.compile({ checkpointer: new TroupeSaver('data/agent') });
 * ```
 */
export class TroupeSaver extends BaseCheckpointSaver implements AsyncDisposable {
  readonly #connection: SaverAccess;
  readonly #order = new WriteOrder();

  /**
   * @param storage A directory, which the first call opens or creates, or a system whose entities include `Checkpoints`.
   * @throws TROUPE_OPTION_INVALID
   */
  constructor(storage: string | System, options: TroupeSaverOptions = {}) {
    if (typeof storage === 'string' ? storage === '' : typeof storage?.entity !== 'function')
      throw optionInvalid('the storage of a TroupeSaver', 'a directory or a system', storage);
    // The value is not shown, because it may contain a password.
    if (typeof storage === 'string' && /^(?::memory:$|\w{2,}:\/\/)/.test(storage))
      throw optionInvalid('the storage of a TroupeSaver', 'a directory or a system', 'a connection string');
    mustHaveOnly('a TroupeSaver', options, ['serde']);
    super(options.serde);
    this.#connection = new SaverAccess(storage);
  }

  /** Resolves with the checkpoint that `config` names, or with the latest of its thread and namespace. */
  async getTuple(config: Config): Promise<CheckpointTuple | undefined> {
    if (config.configurable?.['thread_id'] === undefined) return undefined;
    const thread = this.#thread(config.configurable['thread_id']);
    await this.#order.settled(thread.key);
    const document = await thread.checkpoint<CheckpointHeader>(namespaceOf(config) ?? '', checkpointIdOf(config));
    return document && (await this.#tupleOf(thread, document));
  }

  /** Yields a thread's checkpoints, newest first, and reads them in pages. Without a `thread_id`, it lists thread by thread. */
  async *list(config: Config, options?: CheckpointListOptions): AsyncGenerator<CheckpointTuple> {
    const threadId: unknown = config.configurable?.['thread_id'];
    const before = options?.before && checkpointIdOf(options.before);
    const selection = { namespace: namespaceOf(config), id: checkpointIdOf(config), before };
    const filter = Object.entries(options?.filter ?? {}).filter(([, value]) => value !== undefined);
    let remaining = options?.limit ?? Infinity;
    if (remaining <= 0) return;
    for await (const thread of threadId === undefined ? Thread.all(this.#connection) : [this.#thread(threadId)]) {
      await this.#order.settled(thread.key);
      for await (const document of thread.checkpoints<CheckpointHeader>(selection)) {
        const metadata = await this.serde.loadsTyped(...(document.values[0] as Serialized));
        if (!filter.every(([key, value]) => isDeepStrictEqual(metadata?.[key], value))) continue;
        yield await this.#tupleOf(thread, document);
        if (--remaining <= 0) return;
      }
    }
  }

  /** Saves a checkpoint, after all earlier writes of this saver to its thread. */
  async put(
    config: Config,
    checkpoint: Checkpoint,
    metadata: CheckpointMetadata,
    newVersions: ChannelVersions,
  ): Promise<Config> {
    const threadId = threadIdOf(config.configurable?.['thread_id']);
    const [namespace, parentId, id] = [namespaceOf(config) ?? '', checkpointIdOf(config), mustBeId(checkpoint?.id)];
    const { channel_values: values = {}, ...rest } = checkpoint;
    // The interface gives a first checkpoint only the channels in `newVersions`. A copy of one has no new versions.
    const isFirst = parentId === undefined && metadata?.source !== 'fork' && newVersions !== undefined;
    const channels = Object.keys(values).filter((channel) => !isFirst || Object.hasOwn(newVersions, channel));
    const header: CheckpointHeader = { threadId, namespace, parentId, channels };
    const document = this.#serialize(header, [metadata, rest, ...channels.map((channel) => values[channel])]);
    const thread = this.#thread(threadId);
    await this.#order.run(thread.key, undefined, document, (split) =>
      thread.putCheckpoint(namespace, id, parentId, split),
    );
    return configOf(header, id);
  }

  /** Saves the writes of a task. A task's first result is kept, and its latest error, interrupt and resume value. */
  async putWrites(config: Config, writes: PendingWrite[], taskId: string, taskPath = ''): Promise<void> {
    const thread = this.#thread(config.configurable?.['thread_id']);
    const [namespace, id] = [namespaceOf(config) ?? '', mustBeId(checkpointIdOf(config))];
    if (typeof taskId !== 'string' || typeof taskPath !== 'string')
      throw optionInvalid('the id and the path of a task', 'strings', [taskId, taskPath]);
    const indexed = writes.map(([channel], index) => [channel, SPECIAL_INDEXES.get(channel) ?? index] as const);
    const values = writes.map(([, value]) => value);
    const document = this.#serialize({ taskId, taskPath, writes: indexed }, values);
    await this.#order.run(thread.key, taskId, document, (split) => thread.putWrites(namespace, id, split));
  }

  /** Atomically deletes a thread's checkpoints and writes, in all namespaces. */
  async deleteThread(threadId: string): Promise<void> {
    const thread = this.#thread(threadId);
    await this.#order.run(thread.key, undefined, undefined, () => thread.erase());
  }

  /**
   * Deletes a thread's old checkpoints with their writes, and frees their space. It also keeps the ancestors from which a
   * kept checkpoint rebuilds a `DeltaChannel`.
   *
   * @param options `keep` is how many of the latest checkpoints stay in each namespace. It is 1 by default.
   * @throws (rejects) TROUPE_OPTION_INVALID
   */
  async prune(threadId: string, options: { readonly keep?: number } = {}): Promise<void> {
    mustHaveOnly('prune', options, ['keep']);
    const [thread, { keep = 1 }] = [this.#thread(threadId), options];
    mustBeInteger('keep', keep, 1);
    await this.#order.run(thread.key, undefined, undefined, () =>
      prune(thread, keep, async ({ values }) => {
        const [metadata, rest] = await Promise.all(values.slice(0, 2).map((value) => this.serde.loadsTyped(...value)));
        return { deltas: Object.keys(metadata?.counters_since_delta_snapshot ?? {}), needsParent: rest.v < 4 };
      }),
    );
  }

  /** Waits for the writes in flight, and releases the directory unless another saver shares it. A system that was passed in keeps running. */
  async close(): Promise<void> {
    await this.#order.settled();
    await this.#connection.close();
  }

  /** Calls `close`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #thread(id: unknown): Thread {
    return Thread.of(this.#connection, threadIdOf(id));
  }

  async #serialize(header: CheckpointHeader | WritesHeader, values: readonly unknown[]): Promise<SplitDocument> {
    return splitDocument({ header, values: await Promise.all(values.map((value) => this.serde.dumpsTyped(value))) });
  }

  async #tupleOf(thread: Thread, { header, values }: Document<CheckpointHeader>): Promise<CheckpointTuple> {
    const { namespace, parentId, channels } = header;
    const [metadata, rest, ...loaded] = await Promise.all(values.map((value) => this.serde.loadsTyped(...value)));
    const checkpoint: Checkpoint = {
      ...rest,
      channel_values: Object.fromEntries(channels.map((channel, index) => [channel, loaded[index]])),
    };
    // Before version 4, the sends of a checkpoint were among the writes to its parent.
    if (checkpoint.v < 4 && parentId !== undefined) {
      const sends = (await this.#writesTo(thread, namespace, parentId)).filter(([, channel]) => channel === TASKS);
      const [first = this.getNextVersion(undefined), ...others] = Object.values(checkpoint.channel_versions);
      checkpoint.channel_values[TASKS] = sends.map(([, , send]) => send);
      checkpoint.channel_versions[TASKS] = maxChannelVersion(first, ...others);
    }
    return {
      config: configOf(header, checkpoint.id),
      checkpoint,
      metadata,
      pendingWrites: await this.#writesTo(thread, namespace, checkpoint.id),
      ...(parentId !== undefined && { parentConfig: configOf(header, parentId) }),
    };
  }

  /** Returns the writes in the order in which a running graph applies them: by the code points of the task's path and id. */
  async #writesTo(thread: Thread, namespace: string, id: string): Promise<CheckpointPendingWrite[]> {
    const kept = new Map<string, { order: Buffer; index: number; write: CheckpointPendingWrite }>();
    for await (const { header, values } of thread.writes<WritesHeader>(namespace, id)) {
      const order = Buffer.from(`${header.taskPath}\0${header.taskId}`);
      for (const [at, [channel, index]] of header.writes.entries()) {
        const key = `${index} ${header.taskId}`;
        if (index >= 0 && kept.has(key)) continue;
        const value = await this.serde.loadsTyped(...(values[at] as Serialized));
        kept.set(key, { order, index, write: [header.taskId, channel, value] });
      }
    }
    return [...kept.values()].sort((a, b) => a.order.compare(b.order) || a.index - b.index).map(({ write }) => write);
  }
}

const configOf = ({ threadId, namespace }: CheckpointHeader, id: string): Config => ({
  configurable: { thread_id: threadId, checkpoint_ns: namespace, checkpoint_id: id },
});

function threadIdOf(id: unknown): string {
  if ((typeof id === 'string' && id !== '') || Number.isFinite(id)) return `${id}`;
  throw optionInvalid('configurable.thread_id', 'a non-empty string or a number', id);
}

function namespaceOf({ configurable }: Config): string | undefined {
  const namespace: unknown = configurable?.['checkpoint_ns'] ?? undefined;
  if (namespace === undefined || typeof namespace === 'string') return namespace;
  throw optionInvalid('configurable.checkpoint_ns', 'a string', namespace);
}

function checkpointIdOf(config: Config): string | undefined {
  const id = getCheckpointId(config);
  return id === '' ? undefined : mustBeId(id);
}

function mustBeId(id: unknown): string {
  if (typeof id === 'string' && id !== '' && id.length <= ID_LENGTH_MAX && !id.includes('\0')) return id;
  throw optionInvalid('the id of a checkpoint', `a string of 1 to ${ID_LENGTH_MAX} characters other than U+0000`, id);
}
