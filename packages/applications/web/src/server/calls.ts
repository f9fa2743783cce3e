import type { Logger } from '@troupe/actors';
import { isTroupeError } from '@troupe/protocol';
import { invalid, webError } from '../errors.ts';
import {
  type Admitted,
  admit,
  type CallRoute,
  type CallSettings,
  type GatewayUser,
  scopedId,
} from '../routes/route.ts';
import type { Limits } from './options.ts';

const REQUEST_ID_MAX = 256;
/** The ids of calls to plain actors that are remembered. The oldest is forgotten first. */
const RECENT_MAX = 10_000;

/** A call to a plain route. */
interface CallRequest {
  readonly key: string;
  readonly input: unknown;
  readonly requestId: string | undefined;
}

/** Passes a gateway's calls to their services. */
export class Calls {
  readonly limits: Limits;
  /** Browsers and proxies resend a request by themselves if its connection is reset, without setting `isRepeat`. */
  readonly #recent = new Set<string>();
  readonly #slowRoutes = new Set<string>();
  readonly #log: Logger;

  constructor(limits: Limits, log: Logger) {
    this.#log = log;
    this.limits = limits;
  }

  async run(route: CallRoute, group: string, name: string, user: GatewayUser, request: CallRequest): Promise<unknown> {
    const { key, input } = request;
    const admitted = await admit(route, { user, key, name }, input, this.limits.depth);
    const settings = request.requestId === undefined ? {} : { requestId: this.idOf(route, group, admitted, request) };
    return await this.attempt(route, `${group}.${name}`, admitted, settings);
  }

  /** Sends a call once. A route's first timeout is logged, because a retry may start its handler again. */
  async attempt(
    route: CallRoute,
    label: string,
    admitted: Admitted,
    settings: Partial<CallSettings>,
  ): Promise<unknown> {
    const { callTimeout } = this.limits;
    try {
      return await route.call(admitted, { timeout: callTimeout, ...settings });
    } catch (error) {
      if (isTroupeError(error, 'TROUPE_ASK_TIMEOUT') && !this.#slowRoutes.has(label)) {
        this.#slowRoutes.add(label);
        this.#log.warn(
          { route: label, callTimeout },
          'a gateway call timed out, and each retry may start its handler again; raise limits.callTimeout or use a workflow',
        );
      }
      throw error;
    }
  }

  /** Returns the id that the service stores. @throws TROUPE_WEB_OUTCOME_UNKNOWN if the call must not be repeated */
  idOf(
    route: CallRoute,
    group: string,
    { user, name, key }: Admitted,
    { requestId: given, isRepeat = false }: { readonly requestId?: string | undefined; readonly isRepeat?: boolean },
  ): string {
    if (typeof given !== 'string' || given === '' || given.length > REQUEST_ID_MAX)
      throw invalid(`The request id must be a string of 1 to ${REQUEST_ID_MAX} characters.`);
    const requestId = scopedId(user, group, name, key, given);
    if (!route.isIdempotent) this.#mustBeFirst(requestId, isRepeat);
    return requestId;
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
