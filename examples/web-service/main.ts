/** A Fastify service with a database client, tracing, metrics and graceful shutdown. See docs/guides/web-service.md. */
import { once } from 'node:events';
import { parseArgs } from 'node:util';
import { check } from './check.ts';
import { startService } from './service.ts';

const USAGE = `Usage: node examples/web-service/main.ts [--serve] [--port 8080] [--database shop.db]

Without --serve, the service sends itself some requests, checks the results and exits.
With --serve, it runs until SIGTERM or Ctrl+C. Set SPANS_FILE to record spans in a file.`;

function parseOptions(): { serve: boolean; help: boolean; port: number; database: string } {
  try {
    const { values } = parseArgs({
      options: {
        serve: { type: 'boolean', default: false },
        help: { type: 'boolean', default: false },
        port: { type: 'string', default: '8080' },
        database: { type: 'string', default: 'shop.db' },
      },
    });
    if (/^\d+$/.test(values.port) && Number(values.port) < 65_536) return { ...values, port: Number(values.port) };
    throw new Error(`Expected --port to be an integer from 0 to 65535, got '${values.port}'.`);
  } catch (error) {
    console.error(`${(error as Error).message}\n\n${USAGE}`);
    process.exit(2);
  }
}

const { serve, help, port, database } = parseOptions();
if (help) console.log(USAGE);
else if (!serve) await check();
else {
  const service = await startService({ database, port, level: 'info' });
  await Promise.race([once(process, 'SIGTERM'), once(process, 'SIGINT')]);
  const report = await service.close();
  if (!report.isComplete) {
    console.error('The shutdown was incomplete:', report);
    process.exitCode = 1;
  }
}
