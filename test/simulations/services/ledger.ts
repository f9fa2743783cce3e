/** A service whose members each store a list of numbers. Its requests also make a member misbehave. */
import { type AnyShape, type Core, type RequestId, TroupeError, ticks } from '@troupe/protocol';
import { CRASH_STOPPED } from '@troupe/protocol/internal';
import { type CoreHandle, defineService, type Service } from '@troupe/service-kit';

/** A member that has stored this number finds at its next start that its store is an older copy. */
export const OUTDATED = -1;
export const GRANT_TICKS = 100;

export interface Details {
  readonly numbers: number[];
  /** What has happened to this incarnation. */
  readonly notes: string[];
}

const olderCopy = (): Error => new TroupeError('TROUPE_CORE_OPTIONS', 'older copy', { data: { isOlderCopy: true } });

const ledger: Core<AnyShape> = {
  name: 'ledger',
  init({ crashStop = false }, numbers = []) {
    if (typeof crashStop !== 'boolean')
      throw new TroupeError('TROUPE_CORE_OPTIONS', 'Expected crashStop to be a boolean.');
    return { numbers: [...numbers], notes: [], crashStop };
  },
  fold: (numbers = [], { number }) => [...numbers, number],
  rebuild: (_options, others) => [...others.flat().filter((number) => number !== OUTDATED), others.length],
  progress: ({ numbers }) => numbers.length,
  step(state, event, out) {
    if (event.kind === 'start') {
      if (state.numbers.includes(OUTDATED)) throw olderCopy();
      if (event.restarted) state.notes.push('restarted');
      out.ignore(state.crashStop && event.restarted ? CRASH_STOPPED : 'nothing to do');
    } else if (event.kind === 'persisted') out.reply(event.token, 'stored');
    else if (event.kind === 'persist-failed') {
      out.forget(event.token);
      out.reply(event.token, 'failed');
    } else if (event.kind === 'timeout') {
      state.notes.push(event.timer);
      out.reply(state.waiting, 'granted');
    } else if (event.kind === 'request') onRequest(state, event.id, event.request, out);
  },
};

type Out = Parameters<Core<AnyShape>['step']>[2];

function onRequest(state: AnyShape['State'], id: RequestId | null, request: AnyShape['Request'], out: Out): void {
  switch (request.kind) {
    case 'write':
      state.numbers.push(request.number);
      out.indicate(request.number);
      out.persist(id as RequestId, request);
      // A later change must not reach the disk.
      request.number = NaN;
      return;
    case 'acquire':
      state.waiting = id;
      return out.setTimer('grant', ticks(GRANT_TICKS));
    case 'relay':
      if (state.crashStop && state.notes.includes('restarted')) out.ignore(CRASH_STOPPED);
      out.reply(state.waiting ?? null, 'overtaken');
      return out.reply(id, 'relayed');
    case 'outdate':
      throw olderCopy();
    case 'crash':
      throw request.isTyped ? new TroupeError('TROUPE_CORE_FAILED', 'broken') : new Error('broken');
    default:
      state.notes.push(request.kind);
      out.reply(id, 'noted');
  }
}

const settings = {
  status: ({ numbers, notes }: Details): Details => ({ numbers: [...numbers], notes: [...notes] }),
  unheard: (reply: unknown) => (reply === 'overtaken' ? undefined : { kind: `unheard ${reply}` }),
};
const { rebuild: _rebuild, ...withoutRebuild } = ledger;

export type LedgerHandle = CoreHandle<AnyShape, Details>;
export const Ledger: Service<AnyShape, Details> = defineService(import.meta, 'Ledger', ledger as never, settings);
export const OtherLedger: Service<AnyShape> = defineService(import.meta, 'OtherLedger', withoutRebuild as never);
