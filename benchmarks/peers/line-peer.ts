/**
 * Runs a peer that is written in another language and times its own runs.
 *
 * The program prints one line when it is ready. It answers each line `WORKLOAD COUNT` with
 * `ok SENT HANDLED NANOSECONDS [FIGURE=VALUE ...]`. It exits when its stdin closes, which also happens if this process
 * is killed.
 */
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import type { Bench, Outcome } from '../harness/outcome.ts';

export async function startLinePeer(command: string, options: readonly string[], workload: string): Promise<Bench> {
  const peer = spawn(command, options, { stdio: ['pipe', 'pipe', 'inherit'] });
  const lines = createInterface({ input: peer.stdout })[Symbol.asyncIterator]();
  const next = async (): Promise<string> => {
    const { value, done } = await lines.next();
    if (done === true) throw new Error(`${command} exited without answering`);
    return value;
  };
  await next();
  return {
    async run(count) {
      peer.stdin.write(`${workload} ${count}\n`);
      return parsed(await next());
    },
    async close() {
      const exited = new Promise((resolve) => peer.once('close', resolve));
      peer.stdin.end();
      await exited;
    },
  };
}

function parsed(line: string): Outcome {
  const [ok, sent, handled, nanoseconds, ...rest] = line.split(' ');
  if (ok !== 'ok') throw new Error(`Expected "ok" from the peer, got "${line}"`);
  const figures = Object.fromEntries(
    rest.map((pair) => pair.split('=') as [string, string]).map(([k, v]) => [k, Number(v)]),
  );
  return { sent: Number(sent), handled: Number(handled), milliseconds: Number(nanoseconds) / 1e6, figures };
}
