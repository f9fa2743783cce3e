/** The four phases of a purge, for the leader and for the other members. */

import type { Entry } from '@troupe/dht';
import type { NodeId } from '@troupe/protocol';
import type { BodyOf, PurgePhase } from '../../../../packages/dht/src/core/messages/messages.ts';
import { CHUNKS_MAX } from '../../../../packages/dht/src/core/repair/purge.ts';
import { except } from '../reference/quorums.ts';
import { chunksOf, columnsOf, join, type Row, rowSize, rowsOf } from '../reference/versions.ts';
import { sum } from '../run.ts';
import type { Expected } from './expected.ts';
import { PROPERTIES } from './properties.ts';
import type { TimerRules } from './timer-rules.ts';

const PROPERTY = PROPERTIES.purge;
const NEXT = { collect: 'mark', mark: 'clean', clean: 'remove', remove: undefined } as const;

export class PurgeRules {
  /** The phase that this member leads. */
  led: { readonly body: BodyOf<'purge'>; readonly waiting: Set<NodeId> } | undefined;
  readonly #member: Expected;
  readonly #timer: TimerRules;
  #collected: Row[] = [];
  #resendAt = 0;
  #unanswered: BodyOf<'purge'> | undefined;

  constructor(member: Expected, timer: TimerRules) {
    this.#member = member;
    this.#timer = timer;
  }

  onNewRing(): void {
    this.#member.purged.clear();
    this.led = undefined;
    this.#unanswered = undefined;
  }

  onTick(): void {
    const { active, self, ring, now } = this.#member;
    if (active[0] !== self || ring.next !== null) return;
    if (this.led === undefined && this.#timer.isDue('purgeTicks')) this.#lead('collect');
    else if (now >= this.#resendAt) this.#announce();
  }

  onPhase(from: NodeId, generation: number, body: BodyOf<'purge'>): void {
    if (from !== this.#member.active[0] || generation < this.#member.generation) return;
    this.#enter(generation, body);
    this.#unanswered = body;
  }

  /** A member answers once it has no batch from an earlier generation. */
  endStep(batches: Iterable<{ readonly generation: number }>): void {
    const member = this.#member;
    if (this.#unanswered === undefined || [...batches].some(({ generation }) => generation < member.generation)) return;
    const { id, phase } = this.#unanswered;
    const keys = phase === 'collect' ? [...member.actual.store.tombstones] : [];
    const rows = keys.map((key): Row => [key, member.entries.get(key) as Entry]);
    const [chunk = []] = chunksOf(rows, member.settings.chunkBytes, rowSize);
    member.acknowledges(
      PROPERTY,
      member.message(member.active[0] as NodeId, { kind: 'purged', id, ...columnsOf(chunk) }),
    );
    this.#unanswered = undefined;
  }

  onAnswer(from: NodeId, answer: BodyOf<'purged'>): void {
    const { led } = this;
    const { chunkBytes } = this.#member.settings;
    if (led?.body.id !== answer.id || !led.waiting.delete(from)) return;
    this.#member.hasActivity ||= answer.keys.length > 0;
    if (sum(this.#collected, rowSize) < CHUNKS_MAX.value * chunkBytes) this.#collected.push(...rowsOf(answer));
    if (led.waiting.size > 0) return;
    const next = NEXT[led.body.phase];
    if (next !== undefined && this.#collected.length > 0) this.#lead(next);
    else if (sum(this.#collected, rowSize) >= chunkBytes) this.#lead('collect');
    else this.led = undefined;
  }

  #lead(phase: PurgePhase): void {
    const member = this.#member;
    if (phase === 'collect') {
      this.#collected = [];
      this.#timer.restart('purgeTicks');
    }
    const tombstones = new Map<string, Entry>();
    for (const [key, entry] of this.#collected) tombstones.set(key, join(tombstones.get(key), entry));
    const body = { kind: 'purge', id: member.actual.purge?.id ?? 0, phase, ...columnsOf([...tombstones]) } as const;
    member.mustBeNew(PROPERTY, body.id);
    this.led = { body, waiting: new Set(member.active) };
    if (phase !== 'collect') this.#enter(member.generation + 1, body);
    this.#announce();
  }

  #announce(): void {
    const member = this.#member;
    if (this.led === undefined) return;
    this.#resendAt = member.now + 2 * member.settings.retryTicks;
    for (const to of except([...this.led.waiting], member.suspected))
      member.acknowledges(PROPERTY, member.message(to, this.led.body));
  }

  #enter(generation: number, body: BodyOf<'purge'>): void {
    const member = this.#member;
    if (generation !== member.generation) {
      member.savesMeta();
      member.purged.clear();
    }
    member.generation = generation;
    for (const [key, tombstone] of rowsOf(body)) {
      if (body.phase !== 'remove') {
        if (member.holds(key) || member.hints.has(key)) member.merge(key, tombstone);
      } else {
        member.purged.set(key, tombstone);
        if (member.tombstones.has(key) && member.discard(key, tombstone)) member.count('tombstonesPurged');
      }
    }
  }
}
