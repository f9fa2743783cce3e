/** Hosts of several releases join, leave and publish needs. The model restates the rules on which all hosts must agree. */
import { hashKey } from '@troupe/hash-ring';
import { type Loans, Placement } from '../../../packages/entity/src/routing/catalogue.ts';
import { ALL_SHARDS, type Member, type Need } from '../../../packages/entity/src/routing/placement.ts';
import { NEEDS_MAX, Needs } from '../../../packages/entity/src/sharding/needs.ts';
import type { Bench } from './bench.ts';

const TYPES = ['A', 'B'];
/** The oldest first. Those from the first hash on are ordered by time, unless a host lacks a catalogue. */
const VERSIONS = ['', '1.9', '1.10', 'aa11', 'f3a9'];
const FIRST_HASH = 3;
const NEEDS: readonly Need[] = TYPES.flatMap((type) => [
  { type },
  { type, handler: 'new' },
  { type, version: 2 },
  { type, marker: 'm' },
]);
const RETENTION = 600_000;
const RETRY_MARGIN = 10_000;

const maxBy = <T>(all: readonly T[], score: (each: T) => number): T[] =>
  all.filter((each) => all.every((other) => score(each) >= score(other)));

function choose(
  hosts: readonly Member[],
  shard: number,
  current: Member | undefined,
  haveCatalogues: boolean,
): Member | undefined {
  const startOf = ({ version }: Member): number =>
    Math.min(...hosts.flatMap((host) => (host.version === version ? [host.catalogue?.startedAt ?? 0] : [])));
  const rankOf = ({ version }: Member): number => VERSIONS.indexOf(version);
  const newest = maxBy(
    haveCatalogues && hosts.some((host) => rankOf(host) >= FIRST_HASH) ? maxBy(hosts, startOf) : hosts,
    rankOf,
  );
  const winnerOf = (some: readonly Member[]) =>
    maxBy(some, ({ process }) => hashKey(`${shard}/${process}`))[0] as Member;
  return hosts.includes(current as Member) && !newest.includes(winnerOf(hosts)) ? current : winnerOf(newest);
}

function meets(members: readonly Member[], host: Member, need: Need): boolean {
  const [, version = 0, handlers = []] = host.catalogue?.definitions.find(([type]) => type === need.type) ?? [];
  const twins = host.version === '' ? [host] : members.filter((other) => other.version === host.version);
  if (need.marker !== undefined && twins.some(({ needs }) => needs?.includes(need))) return false;
  return version >= (need.version ?? 1) && handlers.includes(need.handler ?? 'old');
}

function verify(bench: Bench, members: readonly Member[]): void {
  const placement = new Placement(members);
  const staying = members.filter(({ isLeaving }) => !isLeaving);
  const hosts = maxBy(staying, ({ cannotHost }) => (cannotHost ? 0 : 1));
  const isComplete = staying.every(({ catalogue }) => catalogue !== undefined);
  const published = NEEDS.filter((need) => members.some(({ needs }) => needs?.includes(need)));
  const best = new Map(
    TYPES.map((type) => {
      const listing = hosts.filter((host) => isComplete && meets(members, host, { type }));
      return [
        type,
        maxBy(listing, (host) => published.filter((need) => need.type === type && meets(members, host, need)).length),
      ];
    }),
  );
  const runs = (host: Member) => new Set(TYPES.filter((type) => best.get(type)?.includes(host)));
  const owners = hosts.filter((a) => !hosts.some((b) => runs(b).size > runs(a).size && runs(b).isSupersetOf(runs(a))));
  for (const host of members) {
    const [shard, other] = [bench.pick('shard', ALL_SHARDS), bench.pick('holder', [undefined, ...members])];
    bench.expect('whether a host may own shards', placement.mayOwn(host.process), owners.includes(host));
    bench.expect(
      'an owner',
      placement.ownerOf(shard, other?.process),
      choose(owners, shard, other, isComplete)?.process,
    );
    const current: Loans = new Map(TYPES.map((type) => [type, other?.catalogue?.id ?? '']));
    const lent = [...best].filter(([, some]) => some.length > 0 && !some.includes(host));
    const loans = new Map(lent.map(([type, some]) => [type, choose(some, shard, other, true)?.catalogue?.id]));
    bench.expect('the loans', placement.loansOf(shard, host.process, current), loans);
    for (const need of NEEDS) {
      const [chosen, isAble] = [best.get(need.type) ?? [], (each: Member) => meets(members, each, need)];
      bench.expect(
        'whether a need can be met',
        placement.canMeet(need),
        hosts.some((each) => !each.catalogue || isAble(each)),
      );
      bench.expect(
        'whether a broken host can meet it',
        placement.canMeetLater(need),
        staying.some((each) => each.cannotHost && isAble(each)),
      );
      bench.expect(
        'whether work moves',
        placement.moves(need, host.process),
        !chosen.includes(host) && chosen.some(isAble),
      );
    }
  }
}

export async function placeShards(bench: Bench): Promise<void> {
  const members = new Map<string, Member>();
  const name = (): string => bench.pick('process', ['a', 'b', 'c', 'd']);
  const versions = bench.pick('versions', [VERSIONS, VERSIONS.slice(0, FIRST_HASH), ['', 'aa11']]);
  function start(): void {
    const definitions = bench
      .pick('types', [TYPES, TYPES, ['A'], ['B']])
      .map((type) => [type, bench.pick('version', [1, 2]), bench.pick('handlers', [['old'], ['old', 'new']])] as const);
    const process = name();
    const catalogue = {
      id: `${process}${bench.now}`,
      startedAt: (bench.now += bench.pick('delay', [1, 0])),
      definitions,
    };
    members.set(process, {
      process,
      version: bench.pick('release', versions),
      isLeaving: false,
      ...(!bench.oneIn(10, 'release 0.3') && { catalogue }),
    });
  }
  function update(fields: Partial<Member>): void {
    const member = members.get(name());
    if (member !== undefined && (member.catalogue || !fields.needs))
      members.set(member.process, { ...member, ...fields });
  }
  const operations = {
    start,
    restart: start,
    leave: () => update({ isLeaving: bench.oneIn(2, 'leaving') }),
    break: () => update({ cannotHost: bench.oneIn(2, 'broken') }),
    need: () => update({ needs: bench.someOf('needs', NEEDS, 3) }),
  };
  await bench.perform(50, operations, () => verify(bench, [...members.values()]));
}

/** A host publishes the needs that it has met most recently, until they expire. */
export async function publishNeeds(bench: Bench): Promise<void> {
  const needs = new Needs(bench.kernel());
  const model = new Map<Need, { readonly savedUntil: number; readonly until: number }>();
  function meet(retryIn: number | undefined): void {
    const need = bench.pick('need', NEEDS.slice(0, 4));
    const before = model.get(need)?.savedUntil ?? 0;
    const savedUntil = Math.max(before, bench.now + (retryIn ?? -Infinity) + RETRY_MARGIN);
    bench.expect(
      'whether saved work begins to wait',
      needs.add(need, retryIn),
      retryIn !== undefined && before <= bench.now,
    );
    model.set(need, { savedUntil, until: Math.max(savedUntil, bench.now + RETENTION) });
    if (model.size > NEEDS_MAX.value) model.delete(maxBy([...model], ([, { until }]) => -until)[0]?.[0] as Need);
  }
  const operations = {
    call: () => meet(undefined),
    'saved work': () => meet(bench.pick('retry', [RETRY_MARGIN, RETENTION])),
    wait: () => bench.advance(bench.pick('ticks', [RETRY_MARGIN, 2 * RETRY_MARGIN, RETENTION])),
  };
  await bench.perform(40, operations, () => {
    for (const [need, { until }] of model) if (until <= bench.now) model.delete(need);
    bench.expect(
      'the needs',
      needs.all,
      [...model].map(([need, { savedUntil }]) => ({ ...need, isSaved: savedUntil > bench.now })),
    );
  });
}
