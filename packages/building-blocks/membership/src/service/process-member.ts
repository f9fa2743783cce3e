/**
 * The actor that represents one process of a cluster. It answers the same requests as a SWIM member, so one handle serves
 * both. Members exchange only their own records, and send no probes: the cluster already detects failures.
 */
import { type ClusterView, type Context, defineActor, type Ref, type RefOf } from '@troupe/actors';
import { isTroupeError } from '@troupe/protocol';
import { type ClientHost, clientHost } from '@troupe/service-kit';
import { DONE, viewReply } from '../core/requests.ts';
import {
  EMPTY_VIEW,
  eventsBetween,
  MEMBERS_MAX,
  type Member,
  nextView,
  type Profile,
  type SwimReply,
  type SwimRequest,
  type SwimSettings,
  type View,
} from '../index.ts';
import { idOf, processKeyOf, type Subscriber } from './member.ts';
import { type Announcement, admitted, membersOf, type ProcessTable, unseenMember } from './process-table.ts';

export type ProcessMemberRef = RefOf<typeof ProcessMember>;

/** The spawn argument of a member. */
export interface ProcessStart {
  readonly self: string;
  readonly founders: readonly string[];
  readonly profile: Partial<Profile>;
  readonly settings: SwimSettings;
  readonly subscriber: Subscriber | undefined;
}

/** A member's answer to a process that starts or attaches. */
export type ProcessSettings = Pick<ProcessStart, 'settings' | 'founders'> & { readonly view: View };

/** Every change is sent immediately. This interval repairs a change that was lost. @units milliseconds */
const EXCHANGE_INTERVAL = 2_000;
const ASK = { timeout: 2_000 } as const;

const observers = new WeakMap<ProcessStart, ProcessObserver>();

function observerOf(state: ProcessStart, ctx: Context): ProcessObserver {
  const observer = observers.getOrInsertComputed(state, () => new ProcessObserver(state, clientHost(ctx)));
  return observer;
}

export const ProcessMember = defineActor(import.meta, 'ProcessMember', {
  init: (start: ProcessStart): ProcessStart => ({ ...start }),
  hooks: {
    started: (state, ctx): void => void observerOf(state, ctx),
    stopped: (state): void => observers.get(state)?.change({ status: 'left' }),
  },
  on: {
    request: (state, request: SwimRequest, ctx): SwimReply => observerOf(state, ctx).request(request),
    settings: (state, _none: undefined, ctx): ProcessSettings => ({
      settings: state.settings,
      founders: state.founders,
      view: observerOf(state, ctx).view,
    }),
    clusterChanged: (state, view: ClusterView, ctx): void => observerOf(state, ctx).onClusterView(view),
    describe: (state, _none: undefined, ctx): Announcement => observerOf(state, ctx).table.own,
    announce: (state, announcement: Announcement, ctx): void => observerOf(state, ctx).onAnnouncement(announcement),
  },
});

class ProcessObserver {
  readonly table: ProcessTable;
  view: View = EMPTY_VIEW;
  readonly #host: ClientHost;
  readonly #start: ProcessStart;
  /** The other members that the receptionist lists. A member leaves the list when its process is declared down. */
  #listed = new Map<string, ProcessMemberRef>();
  /** The actor from which each member's record came. */
  readonly #sources = new Map<string, ProcessMemberRef>();
  /** A member takes no role before it has asked the running members for theirs. */
  #hasMetOthers = false;
  #version = 0;

  constructor(start: ProcessStart, host: ClientHost) {
    const { self, founders, profile, settings } = start;
    const own = { member: unseenMember(self, 'joining', profile), life: undefined };
    this.table = { founders, resolver: settings.resolver, cluster: { number: 0, members: [] }, own, others: new Map() };
    this.#host = host;
    this.#start = start;
    this.#publish();
    const key = processKeyOf(settings.cluster);
    host.watch(key, (refs) => this.#onListed(refs));
    void host.find(key).then(async (refs) => {
      await this.#exchange(this.#othersAmong(refs));
      this.#hasMetOthers = true;
      this.onClusterView(this.table.cluster);
      this.#exchangeLater();
    });
  }

  request(request: SwimRequest): SwimReply {
    switch (request.kind) {
      case 'view':
        return viewReply({ version: this.#version, view: this.view }, request.after);
      case 'update': {
        const own = this.table.own.member;
        const { role = own.role, metadata = own.metadata } = request;
        this.change({ role, metadata, incarnation: own.incarnation + 1 });
        return DONE;
      }
      case 'leave':
        this.change({ status: 'left' });
        return DONE;
      case 'remove': {
        const member = this.view.members.find(({ id }) => id === request.id);
        if (member === undefined) return { kind: 'rejected', reason: 'unknown member' };
        if (member.status !== 'failed' && member.status !== 'left') return { kind: 'rejected', reason: 'not failed' };
        const removal = {
          member: { ...member, status: 'left' },
          life: this.table.others.get(member.id)?.life,
          isRemoval: true,
        } as const;
        this.onAnnouncement(removal);
        this.#tellAll(removal);
        return DONE;
      }
    }
  }

  /** Changes this member's own record. */
  change(fields: Partial<Member>): void {
    const { own } = this.table;
    this.table.own = { ...own, member: { ...own.member, ...fields } };
    this.#tellAll(this.table.own);
    this.#publish();
  }

  onClusterView(view: ClusterView): void {
    const { table } = this;
    table.cluster = view;
    const own = this.#hasMetOthers ? admitted(table) : table.own;
    if (own !== table.own) this.#tellAll(own);
    table.own = own;
    this.#publish();
  }

  onAnnouncement(announcement: Announcement): void {
    const { id, status } = announcement.member;
    const ref = this.#listed.get(id);
    if (announcement.isRemoval === true && this.table.others.get(id)?.isInContact === true) return;
    // A stopping member may already be off the list. Any other record counts only if its actor confirms it.
    if (status === 'left' && this.table.others.get(id)?.life === announcement.life) this.#record(announcement, false);
    else if (ref !== undefined) void this.#exchange(new Map([[id, ref]]));
  }

  #onListed(refs: readonly Ref<unknown>[]): void {
    const before = this.#listed;
    this.#listed = this.#othersAmong(refs);
    const changed = new Map([...this.#listed].filter(([id, ref]) => before.get(id) !== ref));
    for (const [id, known] of this.table.others) {
      const source = this.#sources.get(id);
      if (!known.isInContact || this.#listed.get(id) === source || !before.has(id)) continue;
      this.#record(known, false);
      // The answer shows whether the actor has stopped.
      if (source !== undefined && !changed.has(id)) changed.set(id, source);
    }
    void this.#exchange(changed);
  }

  #exchangeLater(): void {
    this.#host.after(EXCHANGE_INTERVAL, () => {
      const suspects = this.view.members.filter(({ status }) => status === 'suspect').map(({ id }) => id as string);
      const isMissed = (id: string): boolean =>
        suspects.includes(id) || this.table.others.get(id)?.isInContact === true;
      const refs = new Map([...this.#sources.entries().filter(([id]) => isMissed(id)), ...this.#listed]);
      void this.#exchange(refs).then(() => this.#exchangeLater());
    });
  }

  async #exchange(refs: ReadonlyMap<string, ProcessMemberRef>): Promise<void> {
    const describe = async ([id, ref]: [string, ProcessMemberRef]): Promise<void> => {
      try {
        const announcement = await this.#host.detached(() => ref.ask.describe(undefined, ASK));
        if (announcement.member.id !== id) return;
        this.#sources.set(id, ref);
        this.#record(announcement, true);
      } catch (error) {
        const known = this.table.others.get(id);
        if (known === undefined || this.#sources.get(id) !== ref) return;
        if (isTroupeError(error, 'TROUPE_DEAD_REF') && this.#host.isNodeUp(ref))
          this.#record({ ...known, member: { ...known.member, status: 'left' } }, false);
        else if (this.#listed.get(id) !== ref) this.#record(known, false);
      }
    };
    await Promise.all([...refs].map(describe));
  }

  #record({ member, life }: Announcement, isInContact: boolean): void {
    const { others } = this.table;
    if (member.id === this.#start.self || (!others.has(member.id) && others.size >= MEMBERS_MAX)) return;
    others.set(member.id, { member, life, isInContact });
    this.#publish();
  }

  #publish(): void {
    const { members, serving } = membersOf(this.table);
    const view = nextView(this.view, members, serving, this.#host.now());
    const events = eventsBetween(this.view, view);
    if (events.length === 0) return;
    this.view = view;
    this.#version++;
    const { subscriber, self } = this.#start;
    for (const indication of events)
      this.#tell(() => subscriber?.tell.indication({ node: self as Member['id'], indication }));
  }

  #tellAll(announcement: Announcement): void {
    for (const ref of this.#listed.values()) this.#tell(() => ref.tell.announce(announcement));
  }

  #tell(send: () => void): void {
    try {
      this.#host.detached(send);
    } catch (err) {
      this.#host.log.debug({ err }, 'a membership notification was dropped');
    }
  }

  #othersAmong(refs: readonly Ref<unknown>[]): Map<string, ProcessMemberRef> {
    const { cluster } = this.#start.settings;
    const others = refs.filter((ref) => this.#host.isRemote(ref));
    return new Map(others.map((ref) => [idOf(cluster, ref), ref as ProcessMemberRef]));
  }
}
