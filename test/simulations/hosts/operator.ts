/** The steps from which the events of a fleet are made. */
import type { System } from '@troupe/actors';
import { Change, type Plan } from './change.ts';
import type { Fleet, Member } from './fleet.ts';
import { calls, longHandlers, reminders, steps, streams } from './loads.ts';

export type Event = (fleet: Fleet) => Promise<unknown>;

/** A bound for the time in which a process notices a change of which it was not notified, in ticks. */
export const ROUND = 1_500;
const MEMBERS_MAX = 4;

/** Performs an action under load. The fleet's members must already be as they will be afterwards. */
export async function change(fleet: Fleet, plan: Plan, action: () => unknown): Promise<void> {
  const { run, hasWorkflows } = fleet;
  const isPlanned = plan.errors === undefined;
  const loads = [
    streams,
    ...(isPlanned && hasWorkflows && (plan.removesWorker || run.deal('steps', [false, true])) ? [steps] : []),
    reminders,
    calls,
    ...(isPlanned && run.deal('long handlers', [false, true]) ? [longHandlers] : []),
  ];
  await new Change(fleet, plan).apply(loads, action);
}

export async function join(fleet: Fleet, settings: Partial<Member> = {}): Promise<Member> {
  if (fleet.members.size >= MEMBERS_MAX) await stop(fleet, fleet.all[0] as Member);
  const member = fleet.add(settings);
  fleet.run.note(`a ${member.role} joins`);
  await change(fleet, { joining: [member] }, () => fleet.run.world.start(member.name));
  return member;
}

export async function stop(fleet: Fleet, member: Member): Promise<void> {
  const { run, store, members } = fleet;
  run.note(`a ${member.role} stops`);
  members.delete(member.name);
  // Its needs count until it has exited.
  await change(fleet, { stopping: member, isRacy: member.needs.size > 0 }, () => run.world.stop(member.name));
  run.expect('the links that a stopped process has left open', store.links.get(member.name), 0);
}

/** Adds hosts until there are enough, and returns one that serves entities. */
export async function oneOf(fleet: Fleet, hosts: number): Promise<Member> {
  while (fleet.hosts.length < hosts) await join(fleet);
  const { owner, loans } = fleet.run.pick('shard', fleet.assignments);
  return fleet.members.get(fleet.run.pick('host', [owner, ...loans.values()])) as Member;
}

/** Returns the types of the parts that the entity runtime reports as unhealthy. */
export async function problemsOf(system: System): Promise<string[]> {
  const { parts } = await system.health();
  return parts
    .filter(({ type, state }) => state !== 'ok' && /store|shards|definitions/.test(type))
    .map(({ type }) => type);
}
