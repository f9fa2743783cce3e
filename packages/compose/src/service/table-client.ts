/** Sends the calls of a table through the handle of Raft, Paxos or PBFT. */
import { clusterSupports } from '@troupe/actors/internal';
import type { PbftHandle } from '@troupe/pbft/service';
import type { RaftHandle } from '@troupe/raft/service';
import type { ClientHost } from '@troupe/service-kit';
import { FORMAT, has, unknownHandler } from '../core/handlers.ts';
import { afterWrite } from '../core/outcome.ts';
import { packRequest, type Table, type TableCall, type TableReply, unpackReply } from '../core/table/calls.ts';
import { CODEC_FORMAT } from '../core/table/table-state.ts';
import { withAsk } from './ask.ts';

type Handle = RaftHandle<TableCall, TableCall, TableReply, TableReply>;
type PartyHandle = PbftHandle<never, never, unknown, unknown>;

/** The time between two checks of the parties' releases. @units milliseconds */
const PROBE_INTERVAL = 1_000;

export async function tableClient(
  host: ClientHost,
  { on, reads }: Table,
  handle: Handle,
  options: object,
): Promise<never> {
  const isUpgraded =
    Reflect.get(options, 'roster') === undefined
      ? () => clusterSupports(host.owner, '0.5')
      : await watchParties(host, handle as never);
  const id = host.randomId().slice(0, 12);
  let count = 0;
  return withAsk(handle, async (_handle, request, limits) => {
    const isWrite = has(on, request.handler);
    if (!isWrite && !has(reads, request.handler)) throw unknownHandler(request.handler, { ...on, ...reads });
    const format = isUpgraded() ? CODEC_FORMAT : FORMAT;
    const { handler, payload } = packRequest(request, format === CODEC_FORMAT);
    const call = { handler, payload, time: Math.floor(host.wall()), seed: id + count++, format };
    return isWrite
      ? afterWrite(unpackReply(await handle.propose(call, limits)))
      : unpackReply(await handle.read(call, limits));
  });
}

/** Calls must keep their order, so they do not wait for an answer. */
async function watchParties(host: ClientHost, handle: PartyHandle): Promise<() => boolean> {
  let isUpgraded = await handle.supportsTableFormat();
  const probe = async (): Promise<void> => {
    isUpgraded = await handle.supportsTableFormat();
    schedule();
  };
  const schedule = (): void => {
    if (!isUpgraded && !isClosed) host.after(PROBE_INTERVAL, probe);
  };
  let isClosed = false;
  handle.onClose(() => (isClosed = true));
  schedule();
  return () => isUpgraded;
}
