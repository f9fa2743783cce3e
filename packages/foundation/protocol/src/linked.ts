/** The `linked` operator, which routes a core's messages through a link layer. */
import { assert, assertSynchronous } from './assert.ts';
import type { NodeId } from './brand.ts';
import type { AnyCore, Core } from './core.ts';
import { createGate, type DurabilityGate, passGate, persistEnded, persistStarted } from './durability-gate.ts';
import type { Effects } from './effects.ts';
import type { AnyEvent, RequestId } from './event.ts';
import { ExchangeQueue } from './exchange-queue.ts';
import { labelOf, type Name, type Scoped, type ScopedName } from './name.ts';
import { PartPort } from './part-port.ts';
import type { AnyShape, CoreShape } from './shape.ts';

/** Asks a link to send a message to another node. */
export interface LinkRequest<Message> {
  readonly kind: 'send';
  readonly to: NodeId;
  readonly message: Message;
}

/** Reports that a link has received a message from another node. */
export interface LinkIndication<Message> {
  readonly kind: 'deliver';
  readonly from: NodeId;
  readonly message: Message;
}

/** @internal */
type InPart<Part extends string, Value> = [Value] extends [never]
  ? never
  : { readonly part: Part; readonly record: Value };

/** The shape of the core that `linked` returns. It has the link's messages and the core's requests and indications. */
export interface Linked<C extends CoreShape, L extends CoreShape> {
  Options: C['Options'] & L['Options'];
  Durable: { core: C['Durable'] | undefined; link: L['Durable'] | undefined };
  State: {
    readonly core: C['State'];
    readonly link: L['State'];
    readonly gate: DurabilityGate<LinkRequest<C['Message']>>;
  };
  Message: L['Message'];
  Timer: Scoped<C['Timer'] | L['Timer']>;
  Token: Scoped<C['Token'] | L['Token']>;
  Record: InPart<'core', C['Record']> | InPart<'link', L['Record']>;
  Request: C['Request'];
  Reply: C['Reply'];
  Indication: C['Indication'];
  Command: C['Command'];
  Result: C['Result'];
  LowerRequest: C['LowerRequest'];
  LowerReply: C['LowerReply'];
  LowerIndication: C['LowerIndication'];
}

/** Checks at compile time that link `L` can carry core `C`. If not, the compiler's error states the mismatch. */
export type Carries<C extends CoreShape, L extends CoreShape> = [LinkRequest<C['Message']>] extends [L['Request']]
  ? [L['LowerRequest']] extends [never]
    ? unknown
    : { readonly 'a link cannot need a lower layer; stack it on that layer first': L['LowerRequest'] }
  : { readonly 'the link must take the messages of the core': C['Message'] };

/**
 * Routes everything that `core` sends through `link`, and delivers the link's indications to `core` as messages.
 *
 * Use it to run a protocol over a lossy network on top of a perfect link, or to let two cores combined with `beside`
 * share one link. A send that depends on a persist reaches the link only after that persist is durable.
 */
export function linked<C extends CoreShape, L extends CoreShape>(
  core: Core<C>,
  link: Core<L> & Carries<C, L>,
): Core<Linked<C, L>> {
  return new LinkedCore(core as unknown as AnyCore, link as unknown as AnyCore) as unknown as Core<Linked<C, L>>;
}

const CORE = 0;
const LINK = 1;
const PERSIST_FAILED = 'a send whose persist failed';

type LinkedState = Linked<CoreShape, CoreShape>['State'];
type LinkedDurable = Linked<CoreShape, CoreShape>['Durable'];
type LinkedRecord = Linked<CoreShape, CoreShape>['Record'];

class LinkedCore implements AnyCore {
  readonly name: string;
  readonly fold?: (durable: LinkedDurable | undefined, entry: LinkedRecord) => LinkedDurable;
  readonly #core: AnyCore;
  readonly #link: AnyCore;
  readonly #queue = new ExchangeQueue();
  readonly #corePort: CorePort;
  readonly #linkPort: LinkPort;

  constructor(core: AnyCore, link: AnyCore) {
    this.name = `${core.name} over ${link.name}`;
    this.#core = core;
    this.#link = link;
    this.#corePort = new CorePort(core, this.#queue);
    this.#linkPort = new LinkPort(link, this.#queue);
    if (core.fold === undefined && link.fold === undefined) return;
    this.fold = (durable = { core: undefined, link: undefined }, { part, record }) => {
      durable[part] = (part === 'core' ? core : link).fold?.(durable[part], record);
      return durable;
    };
  }

  init(options: unknown, durable: LinkedDurable | undefined): LinkedState {
    return {
      core: this.#core.init(options, durable?.core),
      link: this.#link.init(options, durable?.link),
      gate: createGate(),
    };
  }

  step(state: LinkedState, event: AnyEvent, out: Effects<AnyShape>): void {
    const queue = this.#queue;
    queue.begin(event.now, out);
    this.#corePort.gate = state.gate;
    this.#route(state, event);
    for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
      if (next.part === CORE) this.#stepCore(state, next.event);
      else this.#stepLink(state, next.event);
    }
    queue.end();
  }

  #stepCore(state: LinkedState, event: AnyEvent): void {
    assertSynchronous(this.#core.step(state.core, event, this.#corePort), this.#core.name);
  }

  #stepLink(state: LinkedState, event: AnyEvent): void {
    assertSynchronous(this.#link.step(state.link, event, this.#linkPort), this.#link.name);
  }

  #route(state: LinkedState, event: AnyEvent): void {
    const { now } = event;
    switch (event.kind) {
      case 'start':
        this.#stepLink(state, event);
        this.#stepCore(state, event);
        return;
      case 'message':
        this.#stepLink(state, event);
        return;
      case 'request':
      case 'indication':
        this.#stepCore(state, event);
        return;
      case 'timeout': {
        const { scope, name } = event.timer as ScopedName;
        this.#queue.push(scope, { kind: 'timeout', now, timer: name });
        return;
      }
      case 'persisted':
      case 'persist-failed': {
        const { scope, name } = event.token as ScopedName;
        if (scope === CORE) this.#openGate(state, name, event.kind === 'persisted');
        this.#queue.push(scope, { ...event, token: name });
        return;
      }
      default: {
        const { scope, name } = event.token as ScopedName;
        this.#queue.push(scope, { ...event, token: name });
        return;
      }
    }
  }

  #openGate(state: LinkedState, token: Name, durable: boolean): void {
    for (const request of persistEnded(state.gate, labelOf(token), durable)) {
      if (durable) this.#queue.push(LINK, { kind: 'request', now: this.#queue.now, id: null, request });
      else this.#queue.out.ignore(PERSIST_FAILED);
    }
  }
}

class CorePort extends PartPort {
  readonly #queue: ExchangeQueue;
  gate: DurabilityGate<LinkRequest<unknown>> = createGate();

  constructor(core: AnyCore, queue: ExchangeQueue) {
    super(core);
    this.#queue = queue;
  }

  override send(to: NodeId, message: unknown, after?: Name): void {
    const request: LinkRequest<unknown> = { kind: 'send', to, message };
    const verdict = after === undefined ? 'free' : passGate(this.gate, labelOf(after), request);
    if (verdict === 'free') this.#queue.push(LINK, { kind: 'request', now: this.#queue.now, id: null, request });
    else if (verdict === 'dropped') this.out.ignore(PERSIST_FAILED);
  }

  override persist(token: Name, record: unknown): void {
    persistStarted(this.gate, labelOf(token));
    super.persist(token, record);
  }

  override forget(token: Name): void {
    this.gate.failed.delete(labelOf(token));
    super.forget(token);
  }

  protected override get out(): Effects<AnyShape> {
    return this.#queue.out;
  }

  protected override scope(name: Name): ScopedName {
    return { scope: CORE, name };
  }

  protected override tag(field: string, value: unknown): unknown {
    return field === 'record' ? { part: 'core', record: value } : value;
  }
}

class LinkPort extends PartPort {
  readonly #queue: ExchangeQueue;

  constructor(core: AnyCore, queue: ExchangeQueue) {
    super(core);
    this.#queue = queue;
  }

  override reply(id: RequestId | null): void {
    assert(id === null, 'a link not to reply to requests', { id });
  }

  override indicate(indication: LinkIndication<unknown>): void {
    const { from, message } = indication;
    this.#queue.push(CORE, { kind: 'message', now: this.#queue.now, from, message });
  }

  protected override get out(): Effects<AnyShape> {
    return this.#queue.out;
  }

  protected override scope(name: Name): ScopedName {
    return { scope: LINK, name };
  }

  protected override tag(field: string, value: unknown): unknown {
    return field === 'record' ? { part: 'link', record: value } : value;
  }
}
