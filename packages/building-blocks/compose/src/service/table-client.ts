/** Sends the calls of a table through the handle of Raft, Paxos or PBFT. */
import { clusterSupports } from '@troupe/actors/internal';
import type { PbftHandle } from '@troupe/pbft/service';
import type { RaftHandle } from '@troupe/raft/service';
import type { ClientHost } from '@troupe/service-kit';
import { plainCopy } from '@troupe/state-machine';
import { FORMAT, type HandlerRequest, has, unknownHandler } from '../core/handlers.ts';
import { afterWrite, type HandlerFailure, type HandlerReply } from '../core/outcome.ts';
import {
  packRequest,
  type Table,
  type TableCall,
  type TableReply,
  unpackReply,
  unpackRequest,
} from '../core/table/calls.ts';
import { CODEC_FORMAT } from '../core/table/table-state.ts';
import { type Send, withAsk } from './ask.ts';

type Handle = RaftHandle<TableCall, TableCall, TableReply, TableReply>;
type PartyHandle = PbftHandle<TableCall, TableCall, TableReply, TableReply>;
type Releases = NonNullable<PartyHandle['releases']>;

const ACTION = 'pass a value that is not plain data, such as a Date,';

export function tableClient(host: ClientHost, { on, reads }: Table, handle: Handle | PartyHandle): never {
  const releases = 'releases' in handle ? handle.releases : undefined;
  releases?.watch('0.5');
  const isUpgraded = (): boolean => (releases ? allowsCodec(releases) : clusterSupports(host.owner, '0.5'));
  const id = host.randomId().slice(0, 12);
  let count = 0;

  function callOf(request: HandlerRequest, mayEncode: boolean): TableCall {
    const { handler, payload } = packRequest(request, mayEncode);
    const format = mayEncode ? CODEC_FORMAT : FORMAT;
    return { handler, payload, time: Math.floor(host.wall()), seed: id + count++, format };
  }

  function send(request: HandlerRequest, isWrite: boolean, limits: object | undefined): Promise<TableReply> {
    if (releases?.hasQuorum === false) {
      // The call cannot succeed yet, so its format is chosen when the parties have answered.
      const prepare = async (call: unknown): Promise<TableCall | undefined> => {
        if (!(await releases.reachesQuorum())) return undefined;
        if (isUpgraded()) return call as TableCall;
        return { ...(call as TableCall), ...plainRequest(unpackRequest(call as TableCall), releases), format: FORMAT };
      };
      const kind = isWrite ? 'command' : 'query';
      return (handle as PartyHandle).callWhenPrepared(kind, callOf(request, true), limits, prepare) as never;
    }
    const mayEncode = isUpgraded();
    const call = callOf(releases && !mayEncode ? plainRequest(request, releases) : request, mayEncode);
    return isWrite ? handle.propose(call, limits) : handle.read(call, limits);
  }

  const ask: Send<typeof handle> = async (_handle, request, limits) => {
    const isWrite = has(on, request.handler);
    if (!isWrite && !has(reads, request.handler)) throw unknownHandler(request.handler, { ...on, ...reads });
    const reply = unpackReply(await send(request, isWrite, limits));
    if (releases === undefined || !('error' in reply) || reply.error.code !== 'TROUPE_NOT_PLAIN_DATA')
      return isWrite ? afterWrite(reply) : reply;
    return withCause(reply.error, isWrite, unavailable(releases));
  };
  // The format tells such a call from one that release 0.4 has stored.
  const propose: Handle['propose'] = (call, limits) => handle.propose({ format: FORMAT, ...call }, limits);
  return withAsk(handle, ask, propose);
}

/** A party that has never run has no data in the earlier format, so a new group does not wait for it. */
function allowsCodec(releases: Releases): boolean {
  const obstacles = releases.obstaclesTo('0.5');
  return obstacles === undefined || (obstacles.older.length === 0 && releases.isNewGroup);
}

/** Returns an error if only the parties that have not answered keep the table from using the codec. */
function unavailable(releases: Releases): Error | undefined {
  const obstacles = releases.obstaclesTo('0.5');
  if (obstacles === undefined || obstacles.older.length > 0 || allowsCodec(releases)) return undefined;
  return releases.errorFor(ACTION, '0.5', obstacles);
}

/** Copies a request without the codec. @throws TROUPE_NOT_PLAIN_DATA, TROUPE_SERVICE_FEATURE_UNAVAILABLE */
function plainRequest(request: HandlerRequest, releases: Releases): HandlerRequest {
  const error = plainCopy(request.payload) === null && unavailable(releases);
  if (!error) return packRequest(request, false);
  // A retry does not help a value that the codec rejects too.
  packRequest(request, true);
  throw error;
}

/** Explains a result that needed the codec. A write has had its effect by then, so only a read can be retried. */
function withCause(error: HandlerFailure, isWrite: boolean, cause: Error | undefined): HandlerReply {
  if (isWrite) return afterWrite({ error: cause ? { ...error, message: `${error.message} ${cause.message}` } : error });
  if (cause !== undefined) throw cause;
  return { error };
}
