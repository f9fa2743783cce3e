/** Decides whether the server may answer a request. SECURITY.md describes the threats. */

import { hash, timingSafeEqual } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { RequestError } from './errors.ts';

export const LOOPBACK: readonly string[] = ['127.0.0.1', 'localhost', '[::1]'];

/** What a request must match. A host may have any port, so that a tunnel works. */
export interface Guards {
  readonly token: string;
  readonly hosts: readonly string[];
}

/** Returns the URL of an allowed request. @throws RequestError */
export function checkRequest({ headers, method, url: target = '' }: IncomingMessage, guards: Guards): URL {
  const { host = '', origin, authorization } = headers;
  // A page of another site reaches this port under its own host name, if it changes that name's DNS record.
  if (!guards.hosts.includes(host.toLowerCase().replace(/:\d+$/, '')))
    throw new RequestError(403, "The Host header is not allowed. Add the name to the option 'allowedHosts'.");
  if (origin !== undefined && origin !== `http://${host}` && origin !== `https://${host}`)
    throw new RequestError(403, 'Requests from another origin are not allowed.');
  const url = target.startsWith('/') ? URL.parse(`http://inspector${target}`) : null;
  if (url === null) throw new RequestError(400, 'The URL is malformed.');
  // An action needs the header, which neither a link nor a form can send.
  const inUrl = method === 'GET' ? url.searchParams.get('token') : null;
  const token = authorization?.replace(/^Bearer /, '') ?? inUrl ?? '';
  if (!timingSafeEqual(hash('sha256', token, 'buffer'), hash('sha256', guards.token, 'buffer')))
    throw new RequestError(401, 'The token is missing or wrong. Open the URL that the program has printed.');
  return url;
}
