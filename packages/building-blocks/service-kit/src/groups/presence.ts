/**
 * Each process that takes part in a group across processes runs a presence actor for it. The other processes ask this
 * actor while they create the group, and `troupe cluster status` shows its `status`.
 */
import { type CoreProtocol, defineActor, memberName, type Ref, type RefOf } from '@troupe/actors';
import type { CoreShape, NodeId } from '@troupe/protocol';
import { type Cancel, type ClientHost, clientHost } from '../client-host.ts';
import { isReport, type RecordReport } from './group-record.ts';
import { type GroupName, spawnReachable } from './member-actors.ts';

/**
 * How far a member has come. An `empty` member has no data. A `ready` member has agreed to create the group, and has
 * sent no protocol message yet. A `running` member has started, now or in an earlier process.
 */
export type MemberPhase = 'empty' | 'ready' | 'running';

/** What a process reports about its member of a group. */
export interface Presence extends GroupName {
  readonly self: NodeId;
  /** The processes that this process was started with. */
  readonly members: readonly NodeId[];
  readonly phase: MemberPhase;
  /** The random id of the group's creation. A member that is not running yet reports its own proposal. */
  readonly origin: string | undefined;
  /** Identifies the backup from which the member is to be created. */
  readonly restore?: string;
  /** Absent if the service or its release keeps no record of the group. */
  readonly record?: RecordReport;
}

/** The argument of `describe`. */
type SentRecord = GroupName & { readonly record: RecordReport };

/** @internal The part of a `RecordKeeper` that answers other processes. */
export interface RecordSource {
  readonly report: RecordReport;
  receive(report: RecordReport): Promise<void>;
}

export type PresenceRef = RefOf<typeof GroupPresence>;

const KEY = 'troupe/groups';
/** The fields of a member's status that operators see, if its protocol has them. */
const SHOWN = ['role', 'leader', 'term', 'view', 'keys', 'hints', 'commitIndex', 'lastExecuted'];
/** Shorter than `ASK_TIMEOUT`, because `describe` waits behind `status`. */
const STATUS_ASK = { timeout: 500 } as const;
const ASK_TIMEOUT = 1_000;

/** The source of each actor's answer. It is not in the actor's state, so that no message can change it. */
const sources = new WeakMap<object, { describe(): Presence; readonly record: RecordSource | undefined }>();

export const GroupPresence = defineActor(import.meta, 'GroupPresence', {
  init: (_group: string) => ({}),
  on: {
    async describe(_state, sent: SentRecord | undefined, ctx): Promise<Presence | undefined> {
      const source = sources.get(ctx.self);
      if (source?.record === undefined) return source?.describe();
      const { protocol, group } = source.describe();
      if (sent?.protocol === protocol && sent.group === group && isReport(sent.record))
        await source.record.receive(sent.record);
      return { ...source.describe(), record: source.record.report };
    },
    async status(_state, _: undefined, ctx) {
      const own = sources.get(ctx.self)?.describe();
      if (own === undefined) return [];
      const status = own.phase === 'running' ? await statusOf(clientHost(ctx), own) : { role: 'creating' };
      return [{ protocol: own.protocol, name: own.group, member: own.self, status }];
    },
  },
});

/** Answers other processes with the current result of `describe`, until the returned object is disposed. */
export async function announce(
  host: ClientHost,
  describe: () => Presence,
  record?: RecordSource,
): Promise<AsyncDisposable> {
  const ref = await spawnReachable(host, GroupPresence, describe().group, { offer: KEY });
  sources.set(ref, { describe, record });
  return ref;
}

/** Shows a running member in `troupe cluster status`, for a group that does not use `prepareGroup`. */
export function listMember(
  host: ClientHost,
  name: GroupName,
  self: NodeId,
  record?: RecordSource,
): Promise<AsyncDisposable> {
  return announce(
    host,
    () => ({ ...name, self, members: [self], phase: 'running', origin: record?.report.origin }),
    record,
  );
}

/** Asks every process for its groups. Processes that do not answer in time are left out. */
export async function askPresences(host: ClientHost): Promise<Presence[]> {
  const answers = await Promise.all((await findPresences(host)).map((ref) => askPresence(host, ref)));
  return answers.filter((answer) => answer !== undefined);
}

export async function findPresences(host: ClientHost): Promise<readonly PresenceRef[]> {
  return (await host.find(KEY)) as readonly PresenceRef[];
}

export function watchPresences(host: ClientHost, listener: (refs: readonly PresenceRef[]) => unknown): Cancel {
  return host.watch(KEY, (refs) => void listener(refs as readonly PresenceRef[]));
}

/** Returns undefined if the process does not answer in time, or if its answer is malformed or names another process. */
export async function askPresence(
  host: ClientHost,
  ref: PresenceRef,
  sent?: SentRecord,
  timeout = ASK_TIMEOUT,
): Promise<Presence | undefined> {
  try {
    const answer = await host.detached(() => ref.ask.describe(sent, { timeout }));
    return Array.isArray(answer?.members) && answer.self === host.processOf(ref) ? answer : undefined;
  } catch {
    return undefined;
  }
}

async function statusOf(host: ClientHost, { group, self }: Presence): Promise<Record<string, string | number>> {
  try {
    const member = await host.whereis<Ref<CoreProtocol<CoreShape>>>(memberName(group, self));
    const reply = (await member?.ask.request({ kind: 'status' }, STATUS_ASK)) as { readonly status?: object };
    const fields = Object.entries(reply.status ?? reply);
    return Object.fromEntries(fields.filter(([name, value]) => SHOWN.includes(name) && value !== null));
  } catch {
    return { role: 'unresponsive' };
  }
}
