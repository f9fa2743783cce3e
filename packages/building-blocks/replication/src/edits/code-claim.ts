/** What members report about their code, and which of two members with different code must give up. */
import { type Code, editedKeys, type ProgramCode, versionIn } from './program-code.ts';

/** @internal */
export interface CodeClaim {
  readonly running: number | null;
  readonly latest: number;
  readonly code?: Code;
  /** Rises with each edit that the group has accepted. It is 0 while the member waits for a majority with its code. */
  readonly generation?: number;
  /** The last index that the member's log had at a crash before an edit. */
  readonly oldUpTo?: number;
}

/** Only the versions that the two members have run count. `upgrade` compares a later one, and its `migrate`. */
export function editsBetween(own: CodeClaim, other: CodeClaim): string[] {
  const running = [own.running, other.running].filter((version) => version !== null);
  if (running.length === 0) running.push(Math.min(own.latest, other.latest));
  const [from, to] = [Math.min(...running), Math.max(...running)];
  return editedKeys(own.code ?? {}, other.code).filter(
    (key) => versionIn(key) >= from && versionIn(key) <= to && !key.endsWith(' migrate'),
  );
}

/** Returns why a program must not run beside a member, for an error's message and its data. */
export function describeConflict(
  code: ProgramCode,
  own: CodeClaim,
  [member, other]: readonly [string, CodeClaim],
): { readonly problem: string; readonly sameAs: readonly string[] } {
  const { names, advice, sameAs } = code.describe(editsBetween(own, other), other.code ?? {});
  const problem = `The running member ${member} has other code for ${names}. Nothing was lost. Start this process with the code of that member, and deploy an edit as a new version, or stop every member first. ${advice}`;
  return { problem, sameAs };
}
