/** Counts the successes of the scenario's connections, whichever library has opened them. */
import { countIn, type Evidence } from '../evidence.ts';
import { type Endpoint, httpStartLine } from './endpoint.ts';

export function watchClient(client: Endpoint, server: Endpoint, evidence: Evidence): void {
  let isHttp = false;
  client.onPacket = server.onPacket = (bytes) => {
    const line = httpStartLine(bytes);
    const status = Number.parseInt(line ?? '', 10);
    isHttp ||= line !== undefined;
    if (status >= 400) countIn(evidence.failed, `HTTP ${status}`);
    else if (!isHttp || status === 101 || status >= 200) evidence.succeeded++;
    if (!isHttp || status === 101) client.onPacket = server.onPacket = undefined;
  };
}
