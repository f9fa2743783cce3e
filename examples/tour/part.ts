/** One part of the tour, and its text. */

export interface Part {
  readonly title: string;
  /** The folder in `examples/` to read next. */
  readonly example: string;
  /** @throws (rejects) if the result is wrong */
  run(): Promise<Findings>;
}

export interface Findings {
  readonly rate: string;
  /** What was measured. */
  readonly load: string;
  readonly fault: string;
  readonly check: string;
}

const COLUMNS = 80;

/** The tour reports its own faults, so logging is off. It has nothing to drain on SIGTERM, and may run on a slow machine. */
export const SYSTEM = { logLevel: 'fatal', handleSigterm: false, askTimeout: 60_000 } as const;

export const format = (value: number): string => Math.round(value).toLocaleString('en');

/** Runs every part, even after one has failed, and returns the exit code. */
export async function runParts(parts: readonly Part[], write: (text: string) => void): Promise<number> {
  const startedAt = performance.now();
  let failed = 0;
  for (const [index, { title, example, run }] of parts.entries()) {
    const heading = `${index + 1}. ${title}: `;
    write(heading);
    try {
      const { rate, load, fault, check } = await run();
      write(`${rate}${` examples/${example}`.padStart(COLUMNS - heading.length - rate.length)}\n`);
      write(`   load   ${load}\n   fault  ${fault}\n   check  ${check}\n`);
    } catch (error) {
      failed++;
      write(`FAILED\n${error instanceof Error ? error.stack : error}\n`);
    }
  }
  const seconds = format((performance.now() - startedAt) / 1_000);
  write(
    `\n${parts.length - failed} of ${parts.length} parts passed in ${seconds} s. For steady figures, run: npm run bench\n`,
  );
  return failed === 0 ? 0 : 1;
}
