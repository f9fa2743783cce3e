/**
 * The newest dead letters of all nodes, with subscription and replay. The list is on the main node, so a node's letters
 * survive its exit.
 */

import type { Kernel } from '../kernel/kernel.ts';
import { payloadSize } from '../mailbox/payload-size.ts';
import { listening, notify } from '../observers/subscription.ts';
import { type ActorRef, isRef, mustBeRef, type Ref } from '../send/ref.ts';
import { type DeadLetter, REASONS, type SentLetter } from './dead-letter.ts';
import { DeadLetterBox } from './dead-letter-box.ts';

/** The approximate size limit in bytes per node. The oldest letters beyond it are only counted. */
const KEPT_BYTES_MAX = 1 << 26;
/**
 * How many dead letters caused by listeners are passed to listeners in one turn of the event loop. More suggests a
 * feedback loop, so the rest are only listed.
 */
const FED_BACK_MAX = 1_000;

interface Kept extends DeadLetter {
  readonly kindIndex: number;
  /** The sort key: `at`, adjusted so that it never decreases within a node even if the wall clock does. */
  readonly order: number;
  readonly size: number;
}

export class DeadLetterList {
  private readonly kernel: Kernel;
  private readonly byNode = new Map<number, DeadLetterBox<Kept>>();
  private readonly listeners = new Set<(letter: DeadLetter) => void>();
  /** The letters being passed to listeners, in order. Letters that the listeners cause are appended. */
  private telling: DeadLetter[] | undefined = undefined;
  private fedBack = 0;
  /** The total number of letters ever added to this list. */
  listed = 0;

  constructor(kernel: Kernel) {
    this.kernel = kernel;
  }

  /** The newest 1,000 of each node, oldest first. */
  all(): Kept[] {
    return [...this.byNode.values()].flatMap(({ kept }) => kept).sort((a, b) => a.order - b.order);
  }

  /** @returns a function that ends the subscription */
  subscribe(listener: (letter: DeadLetter) => void): () => void {
    const own = this.kernel.current.outside(listener);
    this.listeners.add(own);
    return () => this.listeners.delete(own);
  }

  /** @see DeadLetterView.replay */
  replay(select: (letter: DeadLetter) => boolean, to: Ref<unknown> | undefined): number {
    const heir = to === undefined ? undefined : mustBeRef(to, this.kernel, 'the replay target');
    const kindFor = ({ kind, kindIndex }: Kept): number => (heir === undefined ? kindIndex : kindIndexOf(heir, kind));
    const chosen = new Set(this.all().filter((letter) => kindFor(letter) >= 0 && hasPayload(letter) && select(letter)));
    for (const letters of this.byNode.values()) letters.keep((letter) => !chosen.has(letter));
    for (const letter of chosen)
      this.kernel.tellAgain(heir ?? (letter.target as unknown as ActorRef), kindFor(letter), letter.payload);
    return chosen.size;
  }

  /** Adds letters received from another node, skipping malformed entries. */
  addFrom(node: number, letters: unknown): void {
    if (!Array.isArray(letters)) return;
    for (const letter of letters) if (isLetter(letter)) this.add(node, letter);
  }

  add(node: number, { target, kind, payload, reason, sender, at }: SentLetter): void {
    const letters = this.byNode.getOrInsertComputed(node, () => new DeadLetterBox());
    const letter: Kept = {
      target: target as unknown as Ref<unknown>,
      kind: target.interface.kinds[kind] ?? 'signal',
      payload,
      reason,
      sender: sender as unknown as Ref<unknown> | undefined,
      node: this.kernel.nodeName(node),
      at,
      kindIndex: kind,
      order: Math.max(at, letters.last?.order ?? 0),
      size: payloadSize(payload, KEPT_BYTES_MAX),
    };
    this.listed++;
    letters.add(letter, KEPT_BYTES_MAX);
    if (this.telling === undefined) this.tell(letter);
    else if (this.mayFeedBack()) this.telling.push(letter);
  }

  private tell(letter: DeadLetter): void {
    if (this.listeners.size === 0) return;
    this.telling = [letter];
    try {
      // The array may grow during this loop.
      for (const next of this.telling)
        for (const listener of listening(this.listeners))
          notify(this.kernel.host.log, 'a dead-letter listener threw', listener, next);
    } finally {
      this.telling = undefined;
    }
  }

  private mayFeedBack(): boolean {
    const { turns, log } = this.kernel.host;
    if (this.fedBack === 0)
      turns.later(() => {
        this.fedBack = 0;
      });
    if (++this.fedBack === FED_BACK_MAX + 1)
      log.error(
        { told: FED_BACK_MAX },
        'dead-letter listeners keep causing new dead letters; not notifying them of the rest',
      );
    return this.fedBack <= FED_BACK_MAX;
  }
}

/** If a message could not be decoded, only its target and kind are known. */
const hasPayload = ({ reason, payload }: DeadLetter): boolean => reason !== 'malformed' || payload !== undefined;

/** Returns the kind's index, or -1 if the actor has no such handler or the handler is a stream. */
function kindIndexOf({ interface: { kinds, streams } }: ActorRef, name: string): number {
  const kind = kinds.indexOf(name);
  return streams.includes(kind) ? -1 : kind;
}

function isLetter(letter: Partial<SentLetter> | null): letter is SentLetter {
  return (
    typeof letter === 'object' &&
    letter !== null &&
    isRef(letter.target) &&
    Number.isInteger(letter.kind) &&
    typeof letter.reason === 'string' &&
    Object.hasOwn(REASONS, letter.reason) &&
    (letter.sender === undefined || isRef(letter.sender)) &&
    Number.isFinite(letter.at)
  );
}
