/** Answers the inspector's requests about one process, on its main node, and applies that process's `AccessOptions`. */

import { isRef, type System } from '@troupe/actors';
import { clientHost, findMembers } from '@troupe/service-kit';
import { Aliases } from './aliases.ts';
import {
  type ActorDetail,
  type ActorList,
  type ActorRow,
  type Children,
  type DeadLetters,
  type EntityList,
  type FailedMessage,
  type Group,
  type Groups,
  type Member,
  PAGE_SIZE,
  type Page,
  type Params,
  type QueuedMessage,
  type RunList,
  type ScheduleRow,
  type Service,
  type Shown,
  type WithValues,
} from './answers.ts';
import { describeFailure, type Reply, RequestError, toReply } from './errors.ts';
import { OFFSET_MAX, SORTS } from './node/actors.ts';
import { DEFINED } from './node/members.ts';
import { NodeLink } from './node/node-link.ts';
import { CONSENSUS } from './node/protocols.ts';
import type { AccessOptions, RedactSubject } from './options.ts';
import { OverviewReader } from './overview.ts';
import { integer, oneOf, required, route } from './params.ts';
import { PollGate } from './poll-gate.ts';
import { cleanText, PAYLOAD_VALUES_MAX, preview, shown } from './preview.ts';
import { recordTrace } from './recording.ts';
import { exactActorMatcher, exactFirst, exactMatcher, matcher } from './search.ts';

/** A request of the page. An action changes the system. */
export interface Request {
  readonly name: string;
  readonly params: Params;
  readonly isAction: boolean;
  /** The gateway of the inspector in another process that asks for an action. */
  readonly from?: object | undefined;
}

type Route = (params: Params, from?: object) => unknown;

const GROUPS_MAX = 12;

/** The queries that send no message to an actor, or that pass the gate by themselves. */
const UNGATED = ['overview', 'actors', 'children', 'actor', 'dead-letters', 'member', 'trace'];

const SERVICE_ACTIONS = ['transfer', 'requeue', 'discard', 'cancel-message', 'pause', 'resume', 'purge', 'unschedule'];

const memberKey = ({ protocol, name, id }: Params): string => JSON.stringify([protocol, name, id]);
const runKind = (params: Params): 'saga' | 'workflow' => oneOf(params, 'kind', ['saga', 'workflow']);

export class ProcessSource implements AsyncDisposable {
  readonly #system: System;
  readonly #access: AccessOptions;
  readonly #overview: OverviewReader;
  readonly #aliases = new Aliases();
  readonly #gate = new PollGate();
  /** Equal queries share one answer while it is being computed, so that further pages add little cost. */
  readonly #inFlight = new Map<string, Promise<Reply>>();
  /** The isolated members, each with the inspector whose end heals it. */
  readonly #isolations = new Map<string, Pick<Request, 'params' | 'from'>>();

  readonly #queries: Readonly<Record<string, Route>> = {
    overview: ({ quiet }) =>
      quiet !== undefined || this.#gate.isClosed
        ? this.#overview.read(true)
        : this.#gate.poll(() => this.#overview.read(false)),
    actors: (params) => this.#actors(params),
    children: (params) => this.#children(params),
    actor: (params) => this.#actor(params),
    'dead-letters': (params) => this.#deadLetters(params),
    groups: (params) => this.#groups(params),
    member: async (params) => this.#redacted('actor', await this.#askMember('member', params)),
    ring: (params) => this.#askService('ring', params),
    locks: (params) => this.#askService('locks', params),
    entities: async (params) => {
      const { rows, next, ...list } = await this.#askService<EntityList>('entities', params);
      return { ...list, rows: rows.map((key) => this.#aliases.of(key)), next: next && this.#aliases.of(next) };
    },
    entity: async (params) => this.#redacted('entity', await this.#askService('entity', params)),
    runs: async (params) => {
      const { rows, next, ...list } = await this.#askService<RunList>(`${runKind(params)} runs`, params);
      const aliased = rows.map((row) => ({ ...row, id: this.#aliases.of(row.id) }));
      return { ...list, rows: aliased, next: next && this.#aliases.of(next) };
    },
    run: async (params) => this.#redacted(runKind(params), await this.#askService(`${runKind(params)} run`, params)),
    queues: (params) => this.#askService('queues', params),
    'failed-messages': async (params) => {
      const { rows, next } = await this.#askService<Page<FailedMessage>>('failed-messages', params);
      return { rows: rows.map((row) => this.#redacted('queue', row)), next };
    },
    queue: (params) => this.#askService('queue', params),
    messages: async (params) =>
      (await this.#askService<QueuedMessage[]>('messages', params)).map((row) => this.#redacted('queue', row)),
    schedules: async (params) => {
      const rows = await this.#askService<ScheduleRow[]>('schedules', params);
      return rows.map((row) => ({ ...row, id: this.#aliases.of(row.id) }));
    },
    trace: (params) => this.#gate.record(this.#system.kernel, () => recordTrace(this.#system, params)),
  };

  readonly #actions: Readonly<Record<string, Route>> = {
    kill: (params) => this.#system.kill(required(params, 'node')),
    isolate: (params, from) => {
      // A request that times out may still take effect, so it is recorded first.
      this.#isolations.set(memberKey(params), { params, from });
      return this.#askMember('isolate', params);
    },
    heal: (params) => this.#heal(params),
    retry: (params) => this.#askService(`${runKind(params)} retry`, params),
    cancel: (params) => this.#askService(`${runKind(params)} cancel`, params),
    ...Object.fromEntries(SERVICE_ACTIONS.map((name) => [name, (params: Params) => this.#askService(name, params)])),
  };

  constructor(system: System, access: AccessOptions) {
    this.#system = system;
    this.#access = { ...access };
    this.#overview = new OverviewReader(system, access);
  }

  /** Never rejects. */
  answer({ name, params: given, isAction, from }: Request): Promise<Reply> {
    // The nodes copy state only if this parameter is set, so the caller must not control it.
    const params = { ...given, state: this.#access.state === true ? 'shown' : undefined };
    // A recording repeats a few texts thousands of times.
    const cleaned = new Map<string, string>();
    const clean = (_key: string, value: unknown): unknown =>
      typeof value === 'string' ? cleaned.getOrInsertComputed(value, cleanText) : value;
    if (isAction) return toReply(() => this.#act(name, params, from), clean);
    const key = JSON.stringify([name, params]);
    const query = (): unknown => {
      const answer = route(this.#queries, name);
      return UNGATED.includes(name) ? answer(params) : this.#gate.poll(() => answer(params));
    };
    const reply = this.#inFlight.getOrInsertComputed(key, () =>
      toReply(query, clean).finally(() => this.#inFlight.delete(key)),
    );
    return reply;
  }

  /** Ends the isolations of the inspectors that are not in `open`. There, `undefined` is the one in this process. */
  async healUnless(open: readonly unknown[]): Promise<void> {
    const orphaned = [...this.#isolations.values()].filter(({ from }) => !open.includes(from));
    // A member that has stopped needs no healing.
    await Promise.allSettled(orphaned.map(({ params }) => this.#heal(params)));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#overview[Symbol.dispose]();
    if (!this.#system.kernel.nodes.isClosed) await this.healUnless([]);
  }

  async #heal(params: Params): Promise<void> {
    await this.#askMember('heal', params);
    this.#isolations.delete(memberKey(params));
  }

  /** The parameters `protocol` and `name` identify a group, and `id` one of its members in this process. */
  async #askMember<T>(route: string, params: Params): Promise<T> {
    const host = clientHost(this.#system);
    const [protocol, group, id] = [
      oneOf(params, 'protocol', [...CONSENSUS, DEFINED]),
      required(params, 'name'),
      required(params, 'id'),
    ];
    const ref = (await findMembers(host, { protocol, group })).get(id as never);
    if (!isRef(ref) || host.isRemote(ref))
      throw new RequestError(404, `This process has no member ${id} of '${group}'.`);
    return await this.#ask<T>(ref.node, route, { ...params, id: String(ref.id || ref.cell?.serial) });
  }

  #act(action: string, params: Params, from: object | undefined): unknown {
    if (this.#access.actions !== true) throw readOnly();
    const act = route(this.#actions, action);
    const { node, kind, name, type, status, id, to } = params;
    this.#system.kernel.host.log.warn(
      { action, target: { node, kind, name, type, status, id, to } },
      'the inspector runs an action',
    );
    return act(params, from);
  }

  #ask<T>(node: string, name: string, params: Params): Promise<T> {
    return this.#system.kernel.use(NodeLink).ask<T>(this.#system, node, name, params);
  }

  /** The parameter `node` names the node that started the service. */
  #askService<T>(name: string, params: Params): Promise<T> {
    const [id, after] = [params['id'], params['after']].map((text) => this.#aliases.resolve(text));
    const search = params['search']?.trimEnd();
    return this.#ask<T>(params['node'] ?? this.#system.kernel.name, name, { ...params, id, after, search });
  }

  async #actors(params: Params): Promise<ActorList> {
    const [sort, offset] = [oneOf(params, 'sort', SORTS), integer(params, 'offset', 0, OFFSET_MAX)];
    const counters = this.#system.counters();
    const nodes = this.#system.nodes.filter((node) => counters.has(node));
    const lists = await Promise.all(
      nodes.map((node) => this.#ask<ActorList>(node, 'actors', params).catch(() => undefined)),
    );
    const sorted = lists.flatMap((list) => list?.rows ?? []).sort((a, b) => b[sort] - a[sort]);
    const isExact = exactActorMatcher(params);
    const rows = exactFirst(sorted, (row) => isExact(row.node, row));
    return {
      rows: rows.slice(offset, offset + PAGE_SIZE),
      total: lists.reduce((sum, list) => sum + (list?.total ?? 0), 0),
      missing: nodes.filter((_, index) => lists[index] === undefined),
    };
  }

  /** A restarted program gives the same ids to other actors. */
  #checkRun({ run }: Params): void {
    if (run !== undefined && run !== this.#overview.run)
      throw new RequestError(404, 'This actor belonged to an earlier run of the program.');
  }

  async #children(params: Params): Promise<Children> {
    this.#checkRun(params);
    const { rows, hasMore } = await this.#ask<Children>(required(params, 'node'), 'children', params);
    const remote = rows.filter(({ status }) => status === 'unknown');
    const lists = [...Map.groupBy(remote, ({ node }) => node)].map(([node, group]) =>
      this.#ask<ActorRow[]>(node, 'rows', { ids: group.map(({ id }) => id).join() }).catch(() => []),
    );
    const known = (await Promise.all(lists)).flat();
    return {
      rows: rows.map((row) => known.find(({ node, id }) => node === row.node && id === row.id) ?? row),
      hasMore,
    };
  }

  async #actor(params: Params): Promise<ActorDetail> {
    this.#checkRun(params);
    const actor = await this.#ask<ActorDetail>(required(params, 'node'), 'actor', params);
    const { parent, node, id } = actor;
    // The state of a service's actor can hold keys and credentials. Only its supervisor's node knows who spawned it.
    if (parent !== null && parent.node !== node && (await this.#ask(parent.node, 'is-service', { node, id })))
      return { ...actor, isInternal: true, values: [] };
    return this.#redacted('actor', actor, actor.name);
  }

  #deadLetters(params: Params): DeadLetters {
    const { deadLetters } = this.#system;
    const { status: wanted } = params;
    const offset = integer(params, 'offset', 0, OFFSET_MAX);
    const letters = deadLetters.list().filter(({ reason }) => wanted === undefined || reason === wanted);
    const page = letters.sort((a, b) => b.at - a.at).slice(offset, offset + PAGE_SIZE);
    const rows = page.map(({ at, target, kind, reason, sender, payload }) =>
      this.#redacted('dead-letter', {
        at,
        id: String(target),
        type: (target as unknown as { interface: { name: string } }).interface.name,
        message: kind,
        reason,
        sender: sender === undefined ? null : String(sender),
        values: shown(params, [['payload', payload]], PAYLOAD_VALUES_MAX),
      }),
    );
    return { counts: deadLetters.counts, total: letters.length, rows };
  }

  async #groups(params: Params): Promise<Groups> {
    const matches = matcher(params);
    const running = await this.#system.services({ timeout: 500 });
    const nodes = [...new Set(running.map(({ node }) => node))];
    const defined = (
      await Promise.all(nodes.map((node) => this.#ask<Service[]>(node, 'defined', {}).catch(() => [])))
    ).flat();
    const services = running.flatMap(({ kind, name, node }) => {
      const isDefined = defined.some((service) => service.kind === kind && service.name === name);
      const isShown = (isDefined || CONSENSUS.includes(kind as never)) && matches(`${kind} ${name}`);
      return isShown ? { kind, name, node, protocol: isDefined ? DEFINED : kind } : [];
    });
    const listed = exactFirst(services, exactMatcher(params)).slice(0, GROUPS_MAX);
    const groups = await Promise.all(listed.map((service) => this.#group(service)));
    return { groups, total: services.length };
  }

  async #group(service: Service & { readonly protocol: string }): Promise<Group> {
    const { kind, name, node, protocol } = service;
    const { cluster } = this.#system;
    try {
      const [members, refs] = await Promise.all([
        this.#ask<Member[]>(node, 'members', { kind, name }),
        findMembers(clientHost(this.#system), { protocol, group: name }),
      ]);
      const located = members.map((member) => {
        const ref = refs.get(member.id as never);
        return { ...member, node: ref?.node.split('/').at(-1), process: ref && cluster?.processOf(ref) };
      });
      return { ...service, members: located.sort((a, b) => a.id.localeCompare(b.id, 'en', { numeric: true })) };
    } catch (error) {
      return { ...service, members: [], error: describeFailure(error)[1] };
    }
  }

  #redacted<T extends WithValues>(kind: RedactSubject['kind'], owner: T, id = owner.id): T {
    const { redact } = this.#access;
    const apply = ({ label, value }: Shown): Shown => {
      if (value === undefined || redact === undefined) return { label, value };
      try {
        const result = redact(value, { kind, type: owner.type, id, label });
        if (!(result instanceof Promise)) return { label, value: preview(result) };
        // An unhandled rejection would end the process.
        result.catch(() => {});
        return { label, value: '[the redact function must be synchronous]' };
      } catch {
        return { label, value: '[the redact function threw]' };
      }
    };
    return { ...owner, values: owner.values.map(apply) };
  }
}

export const readOnly = (): RequestError =>
  new RequestError(403, "This inspector is read-only. To allow actions, pass 'actions: true' in the program.");
