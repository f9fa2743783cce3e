/** A service from `defineService`, to whose members the client writes the same entries. */
import type { System } from '@troupe/actors';
import type { Core, NodeId, RequestId, Shape } from '@troupe/protocol';
import { type CoreHandle, defineService, type Service } from '@troupe/service-kit';
import { type Placement, THREE } from '../../stack/workload.ts';
import { codeOf, type Run } from '../run.ts';
import { KEYS, newValue, type Subject } from './subject.ts';

type Entries = Map<string, unknown>;
type Put = { readonly kind: 'put'; readonly key: string; readonly value: unknown };

type Mirror = Shape<{
  Options: { readonly self: NodeId; readonly nodes: readonly NodeId[] };
  State: Entries;
  /** A member never answers `ignore`. */
  Request: Put | { readonly kind: 'read' } | { readonly kind: 'ignore'; readonly isReadOnly: boolean };
  Reply: Entries | null;
  Indication: string;
  Token: RequestId;
  Record: Put;
  Durable: Entries;
}>;

const RESTORES = 'restores';
const countRestore = (entries: Entries): Entries => entries.set(RESTORES, Number(entries.get(RESTORES) ?? 0) + 1);

const mirror: Core<Mirror> = {
  name: 'mirror',
  init: (_options, entries) => new Map(entries),
  fold: (entries = new Map(), { key, value }) => entries.set(key, value),
  rebuild: (_options, others) => others[0],
  step(entries, event, out) {
    if (event.kind === 'persisted') out.reply(event.token, null);
    if (event.kind !== 'request' || event.id === null || event.request.kind === 'ignore') return;
    if (event.request.kind === 'read') return out.reply(event.id, new Map(entries));
    entries.set(event.request.key, event.request.value);
    out.indicate(event.request.key);
    out.persist(event.id, event.request);
  },
};

export const Mirrors: Service<Mirror, number> = defineService(import.meta, 'Mirrors', mirror, {
  isReadOnly: (request) => request.kind === 'read' || (request.kind === 'ignore' && request.isReadOnly),
  status: ({ size }) => size,
  raiseCounters: (entries = new Map()) => countRestore(entries),
});

type Handle = CoreHandle<Mirror, number>;

export class OwnServiceSubject implements Subject<Handle> {
  readonly replacement = 'join';
  readonly changesMembers = false;
  readonly toleratesLoss = false;
  readonly #run: Run;
  readonly #entries: Entries = new Map();

  constructor(run: Run) {
    this.#run = run;
  }

  start(system: System, placement: Placement): Promise<Handle> {
    return Mirrors.start(system, placement);
  }

  onRestore(): void {
    countRestore(this.#entries);
  }

  async operate(started: Handle, system: System): Promise<void> {
    const run = this.#run;
    if (run.oneIn(4, 'unanswered')) return await this.#giveUp(started);
    const attached = run.oneIn(3, 'attached') ? await Mirrors.attach(system) : undefined;
    const [handle, seen] = [attached ?? started, [] as string[]];
    const subscription =
      run.oneIn(3, 'subscribed') && (await handle.subscribe((key, member) => seen.push(member + key)));
    const written = await this.#write(handle);
    if (subscription) {
      await run.world.sleep(50);
      await (attached ?? subscription).close();
      await this.#write(started);
      run.expect('the indications', seen.sort(), written.sort());
    }
    await attached?.close();
    if (attached)
      run.expect('a closed handle', await attached.request({ kind: 'read' }).catch(codeOf), 'TROUPE_SERVICE_CLOSED');
  }

  async verify(handle: Handle): Promise<void> {
    for (const options of [{}, ...THREE.map((member) => ({ member }))])
      this.#run.expect('the entries of a member', await handle.request({ kind: 'read' }, options), this.#entries);
    const sizes = [...(await handle.status())].map(([member, status]) => [
      member,
      status instanceof Error ? status : status.details,
    ]);
    this.#run.expect(
      'the statuses',
      sizes,
      THREE.map((member) => [member, this.#entries.size]),
    );
  }

  #write(handle: Handle): Promise<string[]> {
    const run = this.#run;
    const writes = [...new Set(run.several(4, () => run.pick('key', KEYS)))].flatMap((key) => {
      const value = newValue(run);
      this.#entries.set(key, value);
      return THREE.map((member) => handle.request({ kind: 'put', key, value }, { member }).then(() => member + key));
    });
    return Promise.all(writes);
  }

  /** The outcome of a call is unknown if, and only if, it was sent and may change something. */
  async #giveUp(handle: Handle): Promise<void> {
    const [run, controller] = [this.#run, new AbortController()];
    const [isReadOnly, isSent, isAborted] = [run.oneIn(2, 'read-only'), run.oneIn(2, 'sent'), run.oneIn(2, 'aborted')];
    if (isSent) void run.world.sleep(30).then(() => controller.abort());
    else controller.abort();
    const options = isAborted ? { signal: controller.signal } : { timeout: isSent ? 30 : 0 };
    const kind = await handle.request({ kind: 'ignore', isReadOnly }, options).catch((error) => error.kind);
    run.expect(
      `the error of ${JSON.stringify({ isReadOnly, isSent, isAborted })}`,
      kind,
      isSent && !isReadOnly ? 'outcome-unknown' : isAborted ? 'cancelled' : 'timeout',
    );
  }
}
