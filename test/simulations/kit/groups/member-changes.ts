/** Adds, removes and replaces the members of a service with several groups, whose steps fail, or wait for another process. */
import { type ErrorKind, TroupeError } from '@troupe/protocol';
import {
  type AddMemberOptions,
  acceptInvitations,
  CHANGE_TIMEOUT,
  Lifetime,
  type MemberGroup,
  type MemberRole,
  ReplicatedHandle,
  withInvitation,
} from '@troupe/service-kit';
import type { LightProcess } from '../light-process.ts';
import type { Site } from '../site.ts';
import { OTHER_MACHINE } from './service.ts';

const STEP_TICKS = 10;
/** A generous bound for the pause between two attempts to join. */
const RETRY_MAX = 3_000;
const UNAVAILABLE = 'TROUPE_SERVICE_UNAVAILABLE';
const INVALID = ['TROUPE_OPTION_INVALID', 'invalid'];
const OK = ['ok', undefined];

const errorOf = (kind: ErrorKind): TroupeError =>
  new TroupeError(kind === 'invalid' ? OTHER_MACHINE : UNAVAILABLE, '', { kind });

class Handle extends ReplicatedHandle {
  groups: readonly MemberGroup[] = [];

  async status(): Promise<void> {}

  protected backupSource(): never {
    throw new Error('This service has no data.');
  }

  protected async memberGroups(): Promise<readonly MemberGroup[]> {
    return this.groups;
  }
}

/** The role of the member `c` in a group that also has `d` and `b`. */
interface GroupState {
  readonly name: string;
  role: MemberRole | undefined;
  isRunning: boolean;
}

type Step = (method: string, options: AddMemberOptions) => void;

function groupOf(site: Site, state: GroupState, onStep: Step, traits: Partial<MemberGroup> = {}): MemberGroup {
  const step = async (method: string, options: AddMemberOptions): Promise<void> => {
    onStep(`${method} ${state.name}`, options);
    await site.sleep(STEP_TICKS);
  };
  return {
    name: state.name,
    spansProcesses: true,
    canStart: () => false,
    isRunning: async () => state.isRunning,
    list: (options) =>
      step('list', options).then(
        () => new Map([['d', 'witness'], ['b', 'voter'], ...(state.role ? [['c', state.role] as const] : [])]),
      ),
    add: (_member, options) =>
      step('add', options).then(() => void Object.assign(state, { role: 'voter', isRunning: true })),
    async remove(_member, options, returns) {
      await step(returns ? 'suspend' : 'remove', options);
      const wasMember = state.role !== undefined;
      state.role = undefined;
      return wasMember;
    },
    ...traits,
  };
}

function drawStates({ run }: Site): GroupState[] {
  const roles = [undefined, 'voter', 'voter', 'learner'] as const;
  const common = run.pick('role', roles);
  return run.several(3, () => ({
    name: `g${run.nextId()}`,
    role: run.oneIn(4, 'unfinished change') ? run.pick('role', roles) : common,
    isRunning: !run.oneIn(4, 'down'),
  }));
}

/** A change that needs no other process takes one step in each group. */
export async function changeOwnMember(site: Site): Promise<void> {
  const [{ run }, process, states] = [site, site.launch(), drawStates(site)];
  const handle = new Handle(new Lifetime(process.host, 'g'));
  const method = run.deal('method', ['addMember', 'removeMember', 'replaceMember']);
  const mistake = run.oneIn(3, 'mistake') && run.deal('mistake', ['closed', 'option', 'attached', 'node']);
  const options = {
    ...run.pick('limits', [{}, { timeout: 15, signal: new AbortController().signal }]),
    ...(method !== 'removeMember' && (mistake === 'node' || (!mistake && run.oneIn(2, 'node'))) && { node: 'n1' }),
    ...(mistake === 'option' && { unknown: true }),
  } as AddMemberOptions;
  const verbs = { addMember: ['add'], removeMember: ['remove'], replaceMember: ['suspend', 'add'] }[method];
  const plan = verbs.flatMap((verb) =>
    states.map(({ name, role }) => ({ step: `${verb} ${name}`, changes: verb === 'add' || role !== undefined })),
  );
  const failsAt = run.choose('failing step', plan.length + 1);
  const failure: Error & { kind?: string; code?: string } = run.deal('failure', [
    errorOf('timeout'),
    errorOf('timeout'),
    errorOf('failed'),
    errorOf('invalid'),
    new Error('plain'),
  ]);
  const [steps, deadline] = [[] as string[], run.world.now + (options.timeout ?? CHANGE_TIMEOUT)];
  const onStep: Step = (step, given) => {
    const expected = [
      Math.max(0, deadline - run.world.now),
      options.signal,
      step.startsWith('add') ? options.node : undefined,
    ];
    run.expect('the options of a step', [given.timeout, given.signal, given.node], expected);
    if (steps.push(step) > failsAt) throw failure;
  };
  const traits = { canStart: () => !mistake, spansProcesses: mistake ? mistake === 'node' : run.oneIn(2, 'cluster') };
  handle.groups = states.map((state) => groupOf(site, state, onStep, traits));
  if (mistake === 'closed') await handle.close();
  site.note(method, { states, mistake, failsAt });
  const { code, error } = await process.attempt(() => handle[method]('c', options));
  if (mistake === 'closed' || mistake === 'option' || (mistake && method !== 'removeMember'))
    return run.expect(
      'a rejected change',
      [code, steps],
      [mistake === 'closed' ? 'TROUPE_SERVICE_CLOSED' : INVALID[0], []],
    );
  run.expect(
    'the steps',
    steps,
    plan.slice(0, failsAt + 1).map(({ step }) => step),
  );
  const hasEffect = plan.slice(0, failsAt).some(({ changes }) => changes);
  run.expect('a change', [code, error?.kind], resultOf(failsAt < plan.length ? failure : undefined, hasEffect));
  await expectLists(site, handle, states);
}

function resultOf(failure: (Error & { kind?: string; code?: string }) | undefined, hasEffect: boolean): unknown[] {
  if (failure === undefined) return hasEffect ? OK : INVALID;
  return [failure.code ?? failure.message, hasEffect && failure.kind === 'timeout' ? 'outcome-unknown' : failure.kind];
}

async function expectLists(site: Site, handle: Handle, states: readonly GroupState[]): Promise<void> {
  const comparable = states.filter(() => site.run.oneIn(2, 'comparable')).map(({ name }) => name);
  const comparisonOf = (group: string) => ({ group, index: 1, matching: [], differing: [], skipped: {} });
  handle.groups = states.map((state) =>
    groupOf(
      site,
      state,
      () => {},
      comparable.includes(state.name) ? { compare: async () => comparisonOf(state.name) } : {},
    ),
  );
  const roles = new Set(states.map(({ role }) => role));
  const role = roles.size > 1 ? 'learner' : states[0]?.role;
  site.run.expect(
    'the members',
    [...(await handle.listMembers())],
    [['b', 'voter'], ...(role ? [['c', role]] : []), ['d', 'witness']],
  );
  site.run.expect('the comparisons', await handle.compareReplicas(), comparable.map(comparisonOf));
}

/** The process `c`, which joins whenever it is invited. */
class Invited {
  readonly process: LightProcess;
  readonly lifetime: Lifetime;
  readonly attempts: string[] = [];
  /** The errors of the next attempts in each group. */
  failures: readonly ErrorKind[] = [];

  constructor(site: Site, states: readonly GroupState[]) {
    this.process = site.launch('c');
    this.lifetime = new Lifetime(this.process.host, 'g');
    const onStep: Step = (step) => {
      const kind = this.failures[this.attempts.filter((each) => each === step).length];
      this.attempts.push(step);
      if (kind !== undefined) throw errorOf(kind);
    };
    for (const state of states) acceptInvitations(this.lifetime, groupOf(site, state, onStep));
  }
}

export async function inviteMember(site: Site): Promise<void> {
  const [{ run }, states] = [site, drawStates(site)];
  const invited = new Invited(site, states);
  for (let left = 3; left > 0 && !invited.lifetime.isClosed; left--) {
    await invite(site, states, invited);
    if (run.oneIn(2, 'member lost'))
      Object.assign(run.pick('group', states), run.pick('loss', [{ role: undefined }, { isRunning: false }]));
  }
  await invited.lifetime.close();
  invited.process.exit();
}

async function invite(site: Site, states: readonly GroupState[], invited: Invited): Promise<void> {
  const [{ run }, process] = [site, site.launch('b')];
  const [method, timeout] = [
    run.pick('method', ['addMember', 'addMember', 'replaceMember']),
    run.pick('timeout', [3 * RETRY_MAX, 4 * RETRY_MAX]),
  ];
  const isDone = method === 'addMember' && states.every(({ role, isRunning }) => role === 'voter' && isRunning);
  const event = isDone
    ? 'none'
    : run.deal('invitation', [
        'joins',
        'joins late',
        'never joins',
        'other machine',
        'closes',
        'no quorum',
        'quorum hangs',
      ]);
  const unknown = ['TROUPE_SERVICE_OUTCOME_UNKNOWN', 'outcome-unknown'];
  const expected = {
    none: OK,
    joins: OK,
    'joins late': OK,
    'never joins': unknown,
    'other machine': [OTHER_MACHINE, new TroupeError(OTHER_MACHINE, '').kind],
    closes: unknown,
    'no quorum': [UNAVAILABLE, 'outcome-unknown'],
    'quorum hangs': unknown,
  }[event];
  invited.attempts.length = 0;
  invited.failures = Array(event === 'joins late' ? 2 : expected === OK ? 0 : 1_000).fill(
    event === 'other machine' ? 'invalid' : 'timeout',
  );
  await using handle = new Handle(new Lifetime(process.host, 'g'));
  const begin = run.world.now;
  let polls = 0;
  handle.groups = states.map((state) => {
    const group = groupOf(site, state, () => {});
    const list: MemberGroup['list'] = async (options) => {
      if (polls++ < states.length || !event.includes('quorum')) return await group.list(options);
      await site.sleep(event === 'quorum hangs' ? (options.timeout as number) : 0);
      throw errorOf('timeout');
    };
    return { ...group, list };
  });
  site.note(method, { states, event, timeout });
  const changing = process
    .attempt(() => handle[method]('c', { timeout }))
    .then((outcome) => ({ ...outcome, took: run.world.now - begin }));
  await site.sleep(80);
  await expectInvitation(site, states, !isDone);
  if (event === 'closes') await invited.lifetime.close();
  const { code, error, took } = await changing;
  run.expect('an invitation', [code, error?.kind], expected);
  run.expect(
    `whether it ends in time, after ${took} ms`,
    expected === unknown ? Math.abs(took - timeout) <= 100 : took < timeout,
    true,
  );
  await site.sleep(RETRY_MAX);
  const { length } = invited.attempts;
  await site.sleep(RETRY_MAX);
  run.expect(
    'the later attempts to join, and the actors that are left',
    [invited.attempts.slice(length), site.offers.size],
    [[], 0],
  );
}

/** A process that starts while it is invited joins. */
async function expectInvitation(site: Site, states: readonly GroupState[], isInvited: boolean): Promise<void> {
  const { run } = site;
  const [name, storage] = [
    run.pick('process', ['c', 'c', 'd', undefined]),
    run.pick('storage', [{ directory: 'data' }, { directory: 'data', join: false }, 'memory']),
  ];
  const expected = isInvited && name === 'c' && storage !== 'memory' ? { ...storage, join: true } : storage;
  run.expect(
    'the storage of a start',
    await withInvitation(site.launch(name).host, run.pick('group', states).name, storage),
    expected,
  );
}
