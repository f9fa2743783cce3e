/** Handles SIGINT and SIGTERM, so that an interrupted command can stop and print its partial results. */

/** 128 plus the signal number, following the shell convention. */
const EXIT_CODES = { SIGINT: 130, SIGTERM: 143 } as const;
/** Signals within this interval count as one. On Ctrl+C, both the terminal and `npx` signal this process. */
const SAME_MILLISECONDS = 500;

type Name = keyof typeof EXIT_CODES;

/**
 * Returns an AbortSignal that aborts on the first SIGINT or SIGTERM, with the signal's name as its reason. A later
 * signal exits the process immediately.
 */
export function endingSignal(): AbortSignal {
  const ending = new AbortController();
  let since: number | undefined;
  const onSignal = (name: Name): void => {
    if (since !== undefined && performance.now() - since > SAME_MILLISECONDS) process.exit(EXIT_CODES[name]);
    since ??= performance.now();
    ending.abort(name);
  };
  for (const name of Object.keys(EXIT_CODES)) process.on(name, onSignal);
  return ending.signal;
}

/** Makes SIGINT and SIGTERM run the listeners of the `exit` event. */
export function exitOnSignal(): void {
  for (const [name, code] of Object.entries(EXIT_CODES)) process.on(name, () => process.exit(code));
}

/** Returns the name of the signal that interrupted the command, if any. */
export function endedBy({ aborted, reason }: AbortSignal): Name | undefined {
  return aborted ? (reason as Name) : undefined;
}

export function exitCodeOf(name: Name): number {
  return EXIT_CODES[name];
}
