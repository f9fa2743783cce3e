/** A customer's side, for main.ts and the simulation: its requests, and the server that receives its webhooks. */
import { signature } from './deliveries.ts';

export const SECRET = 'the secret of acme';

export function json(method: string, body: unknown): RequestInit {
  const headers = { 'content-type': 'application/json' };
  return { method, headers, body: JSON.stringify(body), signal: AbortSignal.timeout(10_000) };
}

export class Receiver {
  /** The ids of the events that it has acted on. */
  readonly handled: string[] = [];
  /** The number of requests that it recognized as repeated. */
  repeated = 0;
  private readonly keys = new Set<string | null>();

  async answer(request: Request): Promise<Response> {
    if (request.method === 'GET') return new Response(request.headers.get('challenge'));
    const body = await request.text();
    if (request.headers.get('signature') !== signature(SECRET, body)) return new Response(null, { status: 401 });
    const key = request.headers.get('idempotency-key');
    if (this.keys.has(key)) this.repeated++;
    else this.handled.push(JSON.parse(body).id);
    this.keys.add(key);
    return new Response(null, { status: 204 });
  }
}
