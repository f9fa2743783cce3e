import type { CallRequest } from '../contract.ts';
import { invalid, webError } from '../errors.ts';
import { admit, type CallRoute, type GatewayUser, scopedId } from '../routes/route.ts';
import type { Limits } from './options.ts';

const REQUEST_ID_MAX = 256;
/** The ids of calls to plain actors that are remembered. The oldest is forgotten first. */
const RECENT_MAX = 10_000;

/** Passes a gateway's calls to their services. */
export class Calls {
  readonly #limits: Limits;
  /** Browsers and proxies resend a request by themselves if its connection is reset, without setting `isRepeat`. */
  readonly #recent = new Set<string>();

  constructor(limits: Limits) {
    this.#limits = limits;
  }

  async run(route: CallRoute, group: string, name: string, user: GatewayUser, request: CallRequest): Promise<unknown> {
    const { key, input, requestId: given, isRepeat } = request;
    const { depth, callTimeout: timeout } = this.#limits;
    if (given !== undefined && (typeof given !== 'string' || given === '' || given.length > REQUEST_ID_MAX))
      throw invalid(`The request id must be a string of 1 to ${REQUEST_ID_MAX} characters.`);
    const admitted = await admit(route, { user, key, name }, input, depth);
    if (given === undefined) return await route.call(admitted, { timeout });
    const requestId = scopedId(user, group, name, key, given);
    if (!route.isIdempotent) this.#mustBeFirst(requestId, isRepeat);
    return await route.call(admitted, { timeout, requestId });
  }

  #mustBeFirst(requestId: string, isRepeat: boolean): void {
    const recent = this.#recent;
    if (isRepeat || recent.has(requestId))
      throw webError(
        'TROUPE_WEB_OUTCOME_UNKNOWN',
        'An earlier attempt may have taken effect, and a call to a plain actor is not retried. Check its state.',
      );
    if (recent.add(requestId).size > RECENT_MAX) recent.delete(recent.values().next().value as string);
  }
}
