/** The `beside` operator, which runs two independent cores on one node. */

import type { AnsweredAs, IsTied } from './answered.ts';
import { assert, assertSynchronous } from './assert.ts';
import type { AnyCore, Core } from './core.ts';
import type { Effects } from './effects.ts';
import type { AnyEvent } from './event.ts';
import { needsCopies, needsNoCopies } from './hand-over.ts';
import type { Name, Scoped, ScopedName } from './name.ts';
import { asRecord, DirectPort } from './part-port.ts';
import { recoveryOf } from './part-recovery.ts';
import type { AnyShape, CoreShape } from './shape.ts';

/** Identifies one of the two cores passed to `beside`. */
export type Side = 'left' | 'right';

type OnSide<At extends Side, Field extends string, Value> = [Value] extends [never]
  ? never
  : { readonly side: At } & { readonly [F in Field]: Value };
/** @internal */
type Sided<A extends CoreShape, B extends CoreShape, K extends keyof CoreShape, Field extends string> =
  OnSide<'left', Field, A[K]> | OnSide<'right', Field, B[K]>;
/** @internal */
type Asked<At extends Side, Request> =
  IsTied<Request> extends true ? Tied<At, Request> : OnSide<At, 'request', Request>;
type Tied<At extends Side, Request> = Request extends unknown
  ? AnsweredAs<Request, OnSide<At, 'request', Request>>
  : never;

/** The shape of the core that `beside` returns. */
export interface Beside<A extends CoreShape, B extends CoreShape> {
  Options: A['Options'] & B['Options'];
  Durable: { left: A['Durable'] | undefined; right: B['Durable'] | undefined };
  State: { readonly left: A['State']; readonly right: B['State'] };
  Message: Sided<A, B, 'Message', 'message'>;
  Timer: Scoped<A['Timer'] | B['Timer']>;
  Token: Scoped<A['Token'] | B['Token']>;
  Record: Sided<A, B, 'Record', 'record'>;
  Request: Asked<'left', A['Request']> | Asked<'right', B['Request']>;
  Reply: A['Reply'] | B['Reply'];
  Indication: Sided<A, B, 'Indication', 'indication'>;
  Command: Sided<A, B, 'Command', 'command'>;
  Result: A['Result'] | B['Result'];
  LowerRequest: Sided<A, B, 'LowerRequest', 'request'>;
  LowerReply: A['LowerReply'] | B['LowerReply'];
  LowerIndication: Sided<A, B, 'LowerIndication', 'indication'>;
}

/**
 * Runs two cores side by side on one node. They share its links, timers and storage, but do not interact.
 *
 * Each effect is tagged with its side, and each event goes only to the side that it names. Requests and indications are
 * tagged too, so one layer can be stacked on two others, such as a broadcast and a failure detector.
 */
export function beside<A extends CoreShape, B extends CoreShape>(left: Core<A>, right: Core<B>): Core<Beside<A, B>> {
  return new BesideCore(left as unknown as AnyCore, right as unknown as AnyCore) as unknown as Core<Beside<A, B>>;
}

type BesideState = Beside<CoreShape, CoreShape>['State'];
type BesideDurable = Beside<CoreShape, CoreShape>['Durable'];

class BesideCore implements AnyCore {
  readonly name: string;
  readonly fold?: (durable: BesideDurable | undefined, entry: { side: Side; record: unknown }) => BesideDurable;
  readonly #left: AnyCore;
  readonly #right: AnyCore;
  readonly #leftPort: SidePort;
  readonly #rightPort: SidePort;

  constructor(left: AnyCore, right: AnyCore) {
    this.name = `(${left.name} | ${right.name})`;
    this.#left = left;
    this.#right = right;
    this.#leftPort = new SidePort(left, 'left');
    this.#rightPort = new SidePort(right, 'right');
    if (!needsCopies(left) && !needsCopies(right)) needsNoCopies(this);
    const empty = (): BesideDurable => ({ left: undefined, right: undefined });
    Object.assign(
      this,
      recoveryOf({ left, right }, (state) => state, empty),
    );
    if (left.fold === undefined && right.fold === undefined) return;
    this.fold = (durable = empty(), { side, record }) => {
      durable[side] = (side === 'left' ? left : right).fold?.(durable[side], record);
      return durable;
    };
  }

  init(options: unknown, durable: BesideDurable | undefined): BesideState {
    return { left: this.#left.init(options, durable?.left), right: this.#right.init(options, durable?.right) };
  }

  step(state: BesideState, event: AnyEvent, out: Effects<AnyShape>): void {
    switch (event.kind) {
      case 'start':
        this.#stepSide('left', state, event, out);
        this.#stepSide('right', state, event, out);
        return;
      case 'message': {
        const tagged = asRecord(event.message);
        const side = tagged?.['side'];
        if (side !== 'left' && side !== 'right') {
          out.ignore('a message for neither side');
          return;
        }
        this.#stepSide(side, state, { ...event, message: tagged?.['message'] }, out);
        return;
      }
      case 'request': {
        const { side, request } = asRecord(event.request) ?? {};
        if (side === 'left' || side === 'right') this.#stepSide(side, state, { ...event, request }, out);
        else {
          // Requests can come from any caller, so this is not an assertion. The types rule out such a request, and so
          // they do not list this reply.
          out.ignore('a malformed request');
          out.reply(event.id, { kind: 'malformed-request', detail: "Expected { side: 'left' or 'right', request }." });
        }
        return;
      }
      case 'indication':
        this.#stepSide(event.indication.side, state, { ...event, indication: event.indication.indication }, out);
        return;
      case 'timeout': {
        const { scope, name } = event.timer as ScopedName;
        this.#stepSide(sideOf(scope), state, { ...event, timer: name }, out);
        return;
      }
      default: {
        const { scope, name } = event.token as ScopedName;
        this.#stepSide(sideOf(scope), state, { ...event, token: name }, out);
        return;
      }
    }
  }

  #stepSide(side: Side, state: BesideState, event: AnyEvent, out: Effects<AnyShape>): void {
    if (side === 'left') {
      assertSynchronous(this.#left.step(state.left, event, this.#leftPort.onto(out)), this.#left.name);
      return;
    }
    assert(side === 'right', 'a side that is left or right', { side });
    assertSynchronous(this.#right.step(state.right, event, this.#rightPort.onto(out)), this.#right.name);
  }
}

class SidePort extends DirectPort {
  readonly #side: Side;
  readonly #scope: number;

  constructor(core: AnyCore, side: Side) {
    super(core);
    this.#side = side;
    this.#scope = side === 'left' ? 0 : 1;
  }

  protected override scope(name: Name): ScopedName {
    return { scope: this.#scope, name };
  }

  protected override tag(field: string, value: unknown): unknown {
    return { side: this.#side, [field]: value };
  }
}

function sideOf(scope: number): Side {
  return scope === 0 ? 'left' : 'right';
}
