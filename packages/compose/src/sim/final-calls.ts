/**
 * The calls after the faults. When the members have had time to settle, each gets a final call of the last handler. Probes
 * of the other handlers follow, because their writes could repair a divergence that the final calls must see.
 *
 * Most runs end as soon as all of these are answered. Some also try the same calls before the members have settled. Such a
 * trial can only shorten the run: unless every call returns, the final calls and the probes still decide.
 */
import type { AnyShape, NodeId } from '@troupe/protocol';
import type { ClientWorld } from '@troupe/sim';
import type { HandlerRequest } from '../core/handlers.ts';
import type { HandlerReply } from '../core/outcome.ts';
import { keyOf, type RunningClients } from './clients.ts';

/** A run picks one of these. Those that take the whole time find what a slow timer breaks. */
const ENDINGS = ['whole', 'answered', ...Array<'trial'>(14).fill('trial')] as const;
/** A trial begins less than this many ticks after the faults. */
const TRIAL_DELAY_MAX = 300;

/** All of these calls, including those of a trial. */
export const AFTER_FAULTS: WeakSet<HandlerRequest> = new WeakSet();
export const FINALS: WeakSet<HandlerRequest> = new WeakSet();
export const PROBES: WeakSet<HandlerRequest> = new WeakSet();

export interface FinalSettings {
  readonly handlers: number;
  readonly settleTicks: number;
  /** Whether more calls cannot make a correct protocol fail the workload. */
  readonly allowsTrial: boolean;
}

interface FinalCall {
  readonly member: NodeId;
  readonly handler: number;
  readonly key: string;
}

export function scheduleFinalCalls(
  world: ClientWorld<AnyShape>,
  clients: RunningClients,
  settings: FinalSettings,
): void {
  const { handlers, settleTicks, allowsTrial } = settings;
  const ending = ENDINGS[world.choose('ending', ENDINGS.length)];
  const all = clients.members.flatMap((member, index) =>
    Array.from({ length: handlers }, (_, handler) => ({ member, handler, key: keyOf(index % clients.keys) })),
  );
  const finals = all.filter(({ handler }) => handler === handlers - 1);
  const probes = all.filter((call) => !finals.includes(call));
  const made = new Set<FinalCall>();
  const unanswered = new Set<HandlerRequest>();
  const finish = (): void => world.setFinished(true);
  /** Makes a call, and then runs `then` if the call returns or its member is down. */
  const make = (call: FinalCall, marks?: WeakSet<HandlerRequest>, then?: () => void): void => {
    if (marks !== undefined && made.has(call)) return;
    const request = clients.next(call.handler, call.key);
    AFTER_FAULTS.add(request);
    if (marks?.add(request)) made.add(call);
    const onReply = (reply: HandlerReply): void => {
      unanswered.delete(request);
      if ('value' in reply) then?.();
    };
    if (world.request(call.member, request, then && onReply) === undefined) then?.();
    else if (then !== undefined && marks === FINALS) unanswered.add(request);
  };
  const makeAll = (calls: readonly FinalCall[], marks: WeakSet<HandlerRequest> | undefined, then: () => void): void => {
    const onEach = countdown(calls.length, then);
    for (const call of calls) make(call, marks, onEach);
  };
  /** Each running member reads its share of the keys in turn, so that a group that is stuck does not collect calls. */
  const readKeys = (then: () => void): void => {
    const keys = [...clients.unread];
    const running = clients.members.filter((member) => world.isUp(member));
    const onEach = countdown(running.length, then);
    const read = (member: NodeId): void => {
      const key = keys.pop();
      if (key === undefined) onEach();
      else make({ member, handler: handlers - 1, key }, undefined, () => read(member));
    };
    for (const member of running) read(member);
  };
  const finalAt = world.safetyTicks + settleTicks;
  const onFinal = countdown(finals.length + 1, () => makeAll(probes, PROBES, finish));
  for (const call of all)
    if (finals.includes(call))
      world.after(finalAt, () => {
        world.setFinished(false);
        make(call, FINALS, ending === 'whole' ? undefined : onFinal);
      });
    else
      world.after(finalAt + settleTicks, () => {
        make(call, PROBES);
        // The run has failed, and a group that is stuck can be slow to simulate.
        if (unanswered.size > 0) finish();
      });
  world.after(finalAt, () => readKeys(onFinal));
  if (ending !== 'trial' || !allowsTrial) return;
  // From the final calls on, the run must wait for those.
  const inTime = (action: () => void) => () => void (world.now < finalAt && action());
  const probe = inTime(() => makeAll(probes, undefined, inTime(finish)));
  const read = inTime(() => readKeys(probe));
  const delay = 1 + world.choose('trial begins', TRIAL_DELAY_MAX);
  world.after(
    world.safetyTicks + delay,
    inTime(() => makeAll(finals, undefined, read)),
  );
}

/** Returns a function whose last call of `count` runs `then`. With a count of 0, `then` runs immediately. */
function countdown(count: number, then: () => void): () => void {
  let left = count;
  if (left === 0) then();
  return () => {
    if (--left === 0) then();
  };
}
