/** A web chat with one entity for each room. Its history survives `kill -9`. */
import { parseArgs } from 'node:util';
import { check } from './check.ts';
import { serve } from './server.ts';

const USAGE = `Usage: node examples/chat/main.ts [--serve] [--port 8080] [--directory chat-data]

Without --serve, it starts a server, posts messages, kills the server and checks the history after a restart.
With --serve, it runs until SIGTERM or Ctrl+C, and stores the rooms in the directory.`;

function parseOptions(): { serve: boolean; help: boolean; port: string; directory: string } {
  try {
    const { values } = parseArgs({
      options: {
        serve: { type: 'boolean', default: false },
        help: { type: 'boolean', default: false },
        port: { type: 'string', default: '8080' },
        directory: { type: 'string', default: 'chat-data' },
      },
    });
    if (/^\d+$/.test(values.port) && Number(values.port) < 65_536) return values;
    throw new Error(`Expected --port to be an integer from 0 to 65535, got '${values.port}'.`);
  } catch (error) {
    console.error(`${(error as Error).message}\n\n${USAGE}`);
    process.exit(2);
  }
}

const options = parseOptions();
if (options.help) console.log(USAGE);
else if (!options.serve) await check();
else
  await serve(Number(options.port), options.directory).catch((error: Error) => {
    console.error(`The chat server failed: ${error.message}`);
    process.exitCode = 1;
  });
