/** The models of the decisions about members: who votes, who may go, and who is out of memory. */

import { createRing, type Dht, dht, placementOf, type Ring } from '@troupe/dht';
import { type Core, type NodeId, nodeId } from '@troupe/protocol';
import { departureOf, mustHaveReplicas, reportLostKeys } from '../../../packages/dht/src/service/member-list.ts';
import { guardMemory, withMemoryGuard } from '../../../packages/dht/src/service/member-memory.ts';
import { ProcessVoters } from '../../../packages/dht/src/service/process-voters.ts';
import { outcomeOf, type Trial } from './trial.ts';

const IDS = [...'abcd'].map(nodeId);
const SAMPLE_BYTES = 2 ** 16;

const ringOf = (ids: readonly string[]): Ring => createRing({ store: 'store', n: 2, partitions: 4, points: 2 }, ids);

/** Returns at least one id. */
function someIds(trial: Trial): NodeId[] {
  const certain = trial.pick(IDS);
  return IDS.filter((id) => id === certain || trial.oneIn(2));
}

/** From any state, a process takes a vacancy if it is next in line, and removes surplus and departed voters. */
export async function processVoters(trial: Trial): Promise<void> {
  for (let round = 0; round < 40; round++) {
    const [listed, members, running, voting] = [someIds(trial), someIds(trial), someIds(trial), someIds(trial)];
    const [self, isUpgraded, changes] = [trial.pick(IDS), !trial.oneIn(3), [] as string[]];
    const roles = new Map(someIds(trial).map((id) => [id, trial.oneIn(4) ? 'learner' : 'voter']));
    const record = (change: string) => async (id: string) =>
      changes.push(`${change} ${id}${id === self && subject.isJoining ? ' to join' : ''}`);
    const memberGroup = {
      name: 'store.raft',
      list: async () => new Map(roles),
      add: record('add'),
      remove: record('remove'),
    };
    const host = {
      process: self,
      owner: { nodes: { remote: { featureLevel: isUpgraded ? Infinity : 0 } } },
      isRemote: () => true,
      find: async (key: string) =>
        (key.includes('raft') ? voting.map((id) => `store.raft/${id}`) : running.map((id) => `store/${id}`)).map(
          (name) => ({ name }),
        ),
    };
    const raft = { memberGroup, roster: { running: async () => voting.find((id) => id === self) } };
    const founders = trial.oneIn(3) ? someIds(trial) : listed;
    const directory = { founders, deleteVoter: (id: string) => changes.push(`delete ${id}`) };
    const subject: ProcessVoters = new ProcessVoters(
      host as never,
      { name: 'store', firstRing: ringOf(listed) } as never,
      directory as never,
      raft as never,
    );
    const inLine = [
      ...members.filter((id) => listed.includes(id)),
      ...members.filter((id) => isUpgraded && !listed.includes(id)),
    ];
    for (const id of IDS) {
      const isStuck =
        members.some((other) => other !== id) && [...inLine, ...roles.keys()].every((other) => other === id);
      trial.expect(
        'a leave is rejected',
        await subject.mustHaveSuccessor(ringOf(members), id).then(
          () => false,
          () => true,
        ),
        isStuck,
      );
    }
    const found = { isDone: await subject.reconcile(ringOf(members)), changes, vacancies: subject.vacancies };
    trial.expect(
      'a reconciliation',
      found,
      reconciled(self, roles, { listed, founders, members, inLine, running, voting }),
    );
    trial.expect('the process is still joining', subject.isJoining, false);
  }
}

type Lists = Record<'listed' | 'founders' | 'members' | 'inLine' | 'running' | 'voting', readonly NodeId[]>;

function reconciled(
  self: NodeId,
  roles: Map<NodeId, string>,
  { listed, founders, members, inLine, running, voting }: Lists,
): unknown {
  const removal = (id: NodeId, purpose = ''): string[] => [
    `remove ${id}${purpose}`,
    ...(id === self ? [`delete ${id}`] : []),
  ];
  const changes = roles.has(self) === voting.includes(self) ? [] : removal(self, roles.delete(self) ? ' to join' : '');
  const votes = (id: NodeId): boolean => roles.get(id) === 'voter';
  const open = Math.max(0, Math.min(listed.length, members.length) - members.filter(votes).length);
  const successors = inLine.filter((id) => running.includes(id) && !votes(id)).slice(0, open);
  const departed = [...roles.keys()].filter((id) => !members.includes(id));
  for (const id of departed) if (successors.length === 0 || !voting.includes(id)) changes.push(...removal(id));
  if (successors.includes(self)) changes.push(`add ${self} to join`);
  else if (roles.get(self) === 'learner') changes.push(...removal(self));
  const rank = inLine.filter(votes).indexOf(self) + 1;
  const isSurplus = rank > listed.length && rank > founders.length && rank === members.filter(votes).length;
  if (isSurplus && members.every((id) => !votes(id) || voting.includes(id))) changes.push(...removal(self));
  const vacancies = open - Number(successors.includes(self));
  return { isDone: vacancies + departed.length === 0 && !isSurplus, changes, vacancies };
}

/** A start or a removal is rejected if it would lose another partition, and each loss is logged once. */
export function lastReplicas(trial: Trial): void {
  const settled = ringOf(IDS);
  const placement = placementOf(settled);
  const emptied = (gone: readonly NodeId[]) =>
    placement.filter(({ owners }) => owners.every((id) => gone.includes(id)));
  const serving = [{ role: 'active' }, { role: 'leaving' }];
  const statuses = [...serving, { role: 'joining' }, { role: 'active', isOutdated: true }, new Error('No answer.')];
  for (let round = 0; round < 20; round++) {
    const [lost, missing, acceptDataLoss, hasSettled] = [
      someIds(trial).slice(1),
      someIds(trial),
      trial.oneIn(4),
      trial.oneIn(3),
    ];
    const [ring, gone] = [{ ...settled, lost, next: settled.members }, [...lost, ...missing]];
    const further = emptied(gone).length - emptied(lost).length;
    const started = outcomeOf(() => mustHaveReplicas({ acceptDataLoss } as never, ring, missing, '/data'));
    trial.expect('a start', started, further > 0 && !acceptDataLoss ? 'TROUPE_STORAGE_MISSING' : undefined);
    const logged: number[] = [];
    const log = { error: ({ partitions }: { partitions: number[] }) => logged.push(partitions.length) };
    reportLostKeys(log as never, ring, { ...ring, lost: gone, transitions: Number(hasSettled) });
    trial.expect('the logged losses', logged, [hasSettled ? emptied(gone).length : further].filter(Boolean));

    const [members, id] = [new Map(IDS.map((each) => [each, trial.pick(statuses)])), trial.pick(IDS)];
    const down = IDS.filter((each) => !serving.includes(members.get(each) as never));
    const removal = emptied(down).some(({ owners }) => owners.includes(id)) ? 'TROUPE_DHT_UNAVAILABLE' : 'remove';
    trial.expect(
      'a departure',
      outcomeOf(() => departureOf({ ring: settled, members } as never, id)),
      down.includes(id) ? removal : 'leave',
    );
  }
}

/** A member reads its gauge as it grows, on a tick, for a status and while it is full. It announces each change once. */
export function memoryGuard(trial: Trial): void {
  const self = nodeId('a');
  const state = dht.init({ self, nodes: [self], ring: ringOf(['a', 'b']) }, undefined);
  // The system snapshots of earlier releases lack these fields.
  if (trial.oneIn(2))
    Object.assign(state, { full: undefined, sampleAtBytes: undefined, store: { ...state.store, bytes: undefined } });
  let [now, level, isFull, sampleAt, bytes] = [0, 'ok', false, 0, 0];
  let counts = { readings: 0, steps: 0, announcements: 0 };
  const memory = () => ++counts.readings && { level, used: 0, limit: 0 };
  guardMemory(state, {
    cell: { kernel: { host: { clock: { now: () => now }, memory }, use: () => new Map() } },
  } as never);
  const core = withMemoryGuard({ step: () => void counts.steps++ } as unknown as Core<Dht>);
  for (; now < 6_000; now += 100) {
    const [kind, growth] = [
      trial.pick(['timeout', 'status', 'batch', 'batch', 'message', 'message']),
      (trial.choose(3) * SAMPLE_BYTES) / 2,
    ];
    [level, bytes, counts] = [
      trial.pick(['ok', 'ok', 'full']),
      bytes + growth,
      { readings: 0, steps: 0, announcements: 0 },
    ];
    state.store.bytes += growth;
    const event = kind === 'status' || kind === 'batch' ? { kind: 'request', request: { kind } } : { kind };
    core.step(state, { ...event, now } as never, { send: () => counts.announcements++ } as never);
    const [reads, wasFull]: boolean[] = [
      isFull || bytes >= sampleAt || kind === 'timeout' || kind === 'status',
      isFull,
    ];
    if (reads) [isFull, sampleAt] = [level === 'full', bytes + SAMPLE_BYTES];
    trial.expect(
      'a step',
      [counts, state.full],
      [{ readings: Number(reads), steps: 1, announcements: Number(isFull !== wasFull) }, isFull ? [self] : []],
    );
    if (kind === 'status') trial.expect('the status has a problem', state.memoryProblem !== undefined, isFull);
  }
}
