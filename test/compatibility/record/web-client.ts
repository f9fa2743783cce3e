/** Records the frames of two sessions, with the gateway's responses. `../web-client.test.ts` sends them again. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createClient } from 'troupe/client';
import { type Exchange, startGateway } from '../fixtures/gateway.ts';
import { quietSystem } from '../fixtures/services.ts';

export async function recordWebClient(directory: string): Promise<void> {
  await using system = await quietSystem();
  using gateway = await startGateway(system);
  const exchanges: Exchange[] = [];
  async function fetch(request: Request): Promise<Response> {
    const body = await request.clone().text();
    const answer = await gateway.fetch(request);
    const response = await answer.text();
    exchanges.push({ url: request.url, headers: Object.fromEntries(request.headers), body, response });
    return new Response(response, answer);
  }
  const calendar = () =>
    createClient<typeof gateway>({ url: 'http://gateway/api', user: 'ann', headers: {}, fetch }).calendar('shared');
  await calendar().ask.dayAfter(new Date(0));
  await Array.fromAsync(calendar().stream.weekdays());
  writeFileSync(join(directory, 'exchanges.json'), JSON.stringify(exchanges));
}
