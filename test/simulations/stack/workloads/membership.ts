/** Membership across processes. All three compete for one role, and only a majority serves. */
import * as membership from '@troupe/membership/service';
import { type Caller, defineWorkload, firstWrong, THREE } from '../workload.ts';

const ROLE = 'scheduler';

type MembershipCaller = Caller<membership.Membership>;

/** A view, or what a listener has derived from the events. */
interface Summary {
  readonly serving: boolean;
  readonly holder: string | null;
  readonly isPartitioned: boolean;
  readonly statuses: Record<string, string>;
}

interface Seen extends Summary {
  /** The id in each member's metadata, or 0. */
  readonly versions: Record<string, number>;
  readonly fromEvents: Summary | undefined;
}

class MembershipHistory {
  readonly views: Seen[] = [];
  /** The member of each update that may have had an effect. */
  readonly updates = new Map<number, string>();
}

const followers = new WeakMap<membership.Membership, () => Summary>();

function summaryOf({ serving, holders, partitions, members }: membership.View): Summary {
  const statuses = Object.fromEntries(members.map(({ id, status }) => [id, status]));
  return { serving, holder: holders.get(ROLE) ?? null, isPartitioned: partitions.at(-1)?.healedAt === null, statuses };
}

function follow(handle: membership.Membership): membership.Membership {
  let summary = summaryOf(handle.view);
  handle.watch((event) => {
    if (event.kind === 'member')
      summary = { ...summary, statuses: { ...summary.statuses, [event.member.id]: event.member.status } };
    else if (event.kind === 'failover') summary = { ...summary, holder: event.holder };
    else if ('partition' in event) summary = { ...summary, isPartitioned: event.kind === 'detected' };
    else summary = { ...summary, serving: event.kind === 'serving' };
  });
  followers.set(handle, () => summary);
  return handle;
}

export const membershipWorkload = defineWorkload({
  name: 'membership',
  processes: THREE,
  // An update needs the member that it names.
  plannedErrors: ['TROUPE_MEMBERSHIP_UNAVAILABLE'],
  start: async (system): Promise<membership.Membership> =>
    follow(await membership.start(system, { processes: THREE, role: ROLE, resolver: { strategy: 'keep-majority' } })),
  attach: (ctx) => membership.attach(ctx),
  operations: {
    async view({ handle }: MembershipCaller, _: null): Promise<Seen> {
      const versions = handle.view.members.map(({ id, metadata }) => [id, Number(metadata['version'] ?? 0)]);
      return {
        ...summaryOf(handle.view),
        versions: Object.fromEntries(versions),
        fromEvents: handle.closed ? undefined : followers.get(handle)?.(),
      };
    },
    update: ({ handle, options }: MembershipCaller, [member, id]: [string, number]) =>
      handle.update(member, { metadata: { version: String(id) } }, options),
    /** Returns whether every member's own view has these versions, only active members, and the first as the holder. */
    async hasConverged({ handle, options }: MembershipCaller, versions: readonly number[]) {
      const views = [...(await handle.status(options)).values()];
      const isFinal = (view: membership.View | Error): boolean =>
        !(view instanceof Error) &&
        view.holders.get(ROLE) === THREE[0] &&
        view.members.every(
          ({ status, metadata }, at) => status === 'active' && metadata['version'] === String(versions[at]),
        );
      return views.length === THREE.length && views.every(isFinal);
    },
  },
  history: () => new MembershipHistory(),
  async operate(client, history) {
    if (client.choose('update', 4) === 3) {
      const [id, member] = [client.nextId(), client.pick('member', THREE)];
      const { type } = await client.call('update', [member, id]);
      return type !== 'fail' && history.updates.set(id, member);
    }
    const result = await client.call('view', null);
    return result.type === 'ok' && history.views.push(result.value);
  },
  async finish(client) {
    const versions = THREE.map(() => client.nextId());
    for (const [at, member] of THREE.entries()) await client.until('update', [member, versions[at] as number]);
    await client.until('hasConverged', versions, (has) => has);
    client.reach('the views converge');
  },
  promises: {
    'the first active or suspect member holds the role': ({ views }) =>
      firstWrong(views, ({ serving, holder, statuses }) => {
        const first = THREE.find((id) => statuses[id] === 'active' || statuses[id] === 'suspect');
        return holder === (serving ? first : null);
      }),
    'only a member that reaches a majority serves': ({ views }) =>
      firstWrong(
        views,
        ({ serving, statuses }) => !serving || THREE.filter((id) => statuses[id] === 'active').length >= 2,
      ),
    'the events add up to the view': ({ views }) =>
      firstWrong(
        views,
        ({ fromEvents, versions: _, ...view }) => JSON.stringify(fromEvents ?? view) === JSON.stringify(view),
      ),
    'a view shows only metadata that its member has set': ({ views, updates }) =>
      firstWrong(views, ({ versions }) =>
        Object.entries(versions).every(([member, id]) => id === 0 || updates.get(id) === member),
      ),
  },
  sometimes: ['the views converge'],
});
