/** Failures of a core that no caller awaits. They travel as reasons of `out.ignore`, which every operator forwards. */
import type { Effects } from './effects.ts';
import type { AnyShape } from './shape.ts';

const PREFIX = 'troupe/problem\n';

/** Makes the host log `detail` and degrade its health, until the same `topic` is reported without a detail. */
export function reportProblem(out: Pick<Effects<AnyShape>, 'ignore'>, topic: string, detail = ''): void {
  out.ignore(`${PREFIX}${topic}\n${detail}`);
}

/** Returns the arguments of `reportProblem`, or undefined for an ordinary reason. */
export function problemIn(reason: string): readonly [topic: string, detail: string] | undefined {
  if (typeof reason !== 'string' || !reason.startsWith(PREFIX)) return undefined;
  const end = reason.indexOf('\n', PREFIX.length);
  return [reason.slice(PREFIX.length, end), reason.slice(end + 1)];
}
