/** Writes each event to every open response. */
import { createServer, type ServerResponse } from 'node:http';
import { serveFollowers } from '../workloads/followers.ts';

const responses: ServerResponse[] = [];
let change = 0;
const server = createServer((_request, response) => {
  responses.push(response);
  response.writeHead(200, { 'content-type': 'text/event-stream' }).flushHeaders();
});
await serveFollowers(server, (text) => {
  const event = `id: ${++change}\ndata: ${JSON.stringify({ change, text })}\n\n`;
  for (const response of responses) response.write(event);
});
