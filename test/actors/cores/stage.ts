/**
 * A group of three members on every host. On threads, each member has its own node, and a crash kills the node. Inline,
 * a crash stops the member.
 */

import { type CoreDefinition, createSystem, type Ref, type RefOf, type System, spawnGroup } from 'troupe';
import type { NodeId } from 'troupe/protocol';
import { describe } from 'vitest';
import { until } from '../../until.ts';
import { SILENT } from '../hosts.ts';
import { Recorder, type Tally } from './fixtures/stacks.ts';

export const IDS = ['n1', 'n2', 'n3'] as const;
export type Id = (typeof IDS)[number];

export interface Group extends AsyncDisposable {
  readonly system: System;
  readonly recorder: RefOf<typeof Recorder>;
  member(id: Id): Member;
  /** Crashes the member, whatever it is doing. */
  crash(id: Id): Promise<void>;
  /** Returns each member's indications so far. */
  told<T>(): Promise<ReadonlyMap<Id, readonly T[]>>;
  /** Returns the number of protocol messages that the members have sent. */
  sent(): Promise<number>;
}

// biome-ignore lint/suspicious/noExplicitAny: stacks of different shapes, whose indications are checked by each test
export type AnyStack = CoreDefinition<any>;

/** The part of a member's interface that the suites use. */
export interface Member {
  readonly tell: { request(request: unknown): void };
  readonly ask: { status(): Promise<MemberStatus> };
}

interface MemberStatus {
  readonly ready: boolean;
  readonly ignored: ReadonlyMap<string, number>;
  readonly sent: number;
  readonly lost: number;
  readonly deferred: number;
}

export const onEveryHost = (suite: (host: 'threads' | 'inline') => void): void =>
  describe.each(['inline', 'threads'] as const)('%s', suite);

let groups = 0;

export async function stage(
  host: 'threads' | 'inline',
  definition: AnyStack,
  options: object = {},
  more: { readonly ringBytes?: number; readonly subscriber?: typeof Recorder | typeof Tally } = {},
): Promise<Group> {
  const system = await createSystem({
    nodes: host === 'inline' ? 'inline' : 3,
    logger: SILENT,
    handleSigterm: false,
    ...(more.ringBytes !== undefined && { ringBytes: more.ringBytes }),
  });
  const recorder = await system.spawn((more.subscriber ?? Recorder) as typeof Recorder, undefined, { node: 'main' });
  const members = Object.fromEntries(IDS.map((id) => [id, { node: host === 'inline' ? 'main' : id }]));
  const spawned = await spawnGroup(system, definition, {
    group: `g${groups++}`,
    members,
    options: options as never,
    subscriber: recorder as never,
  });
  const member = (id: Id) => spawned.get(id as string as NodeId) as never as Member;
  await until(async () => (await Promise.all(IDS.map((id) => member(id).ask.status()))).every(({ ready }) => ready));
  return {
    system,
    recorder,
    member,
    crash: (id) => (host === 'inline' ? system.stop(member(id) as never as Ref<unknown>) : system.kill(id)),
    told: async () => (await recorder.ask.all()) as never,
    sent: async () =>
      (await Promise.all(IDS.map((id) => member(id).ask.status()))).reduce((sum, { sent }) => sum + sent, 0),
    [Symbol.asyncDispose]: () => system[Symbol.asyncDispose](),
  };
}
