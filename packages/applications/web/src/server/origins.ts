/** Browsers let any page send a request with the user's cookies, so the gateway checks where a request comes from. */

import { webError } from '../errors.ts';
import type { GatewayRequest } from './options.ts';

/** Returns the CORS headers for a request from an allowed origin. @throws TROUPE_WEB_FORBIDDEN */
export function checkOrigin(
  headers: GatewayRequest['headers'],
  allowed: readonly string[],
): Record<string, string> | undefined {
  const { origin, host, 'sec-fetch-site': site, 'access-control-request-headers': requested } = headers;
  if (origin !== undefined && allowed.includes(origin))
    return {
      'access-control-allow-origin': origin,
      'access-control-allow-credentials': 'true',
      ...(requested !== undefined && { 'access-control-allow-headers': requested, 'access-control-max-age': '600' }),
      'access-control-expose-headers': 'retry-after',
      vary: 'origin',
    };
  // The browser's own verdict holds behind a proxy that changes Host. It is sent only to HTTPS and loopback servers.
  if (site === 'same-origin' || site === 'none') return undefined;
  if (site === undefined && (origin === undefined || URL.parse(origin)?.host === host)) return undefined;
  throw webError('TROUPE_WEB_FORBIDDEN', "The request came from another origin. Add it to the gateway's origins.");
}
