/** An agent-style service: long conversations with a fake model, streamed, cancellable and safe from `kill -9`. */
import { parseArgs } from 'node:util';
import { check } from './check.ts';
import { serve } from './server.ts';

const USAGE = `Usage: node examples/conversation/main.ts [--messages 5000]
       node examples/conversation/main.ts --serve [--port 8080] [--directory conversation-data]

Without --serve, it starts a server, fills one conversation with that many messages, streams and cancels turns, kills
the server during a turn, and checks the whole history after a restart.
With --serve, it runs until SIGTERM or Ctrl+C, and stores the conversations in the directory.`;

function integer(name: string, text: string, max: number): number {
  if (/^\d+$/.test(text) && Number(text) <= max) return Number(text);
  throw new Error(`Expected --${name} to be an integer from 0 to ${max}, got '${text}'.`);
}

function parseOptions() {
  try {
    const { values } = parseArgs({
      options: {
        serve: { type: 'boolean', default: false },
        help: { type: 'boolean', default: false },
        messages: { type: 'string', default: '5000' },
        port: { type: 'string', default: '8080' },
        directory: { type: 'string', default: 'conversation-data' },
      },
    });
    return {
      ...values,
      messages: integer('messages', values.messages, 1e7),
      port: integer('port', values.port, 65_535),
    };
  } catch (error) {
    console.error(`${(error as Error).message}\n\n${USAGE}`);
    process.exit(2);
  }
}

const options = parseOptions();
if (options.help) console.log(USAGE);
else if (!options.serve) await check(options.messages);
else
  await serve(options.port, options.directory).catch((error: Error) => {
    console.error(`The conversation server failed: ${error.message}`);
    process.exitCode = 1;
  });
