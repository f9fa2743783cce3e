/** What the command line is made of. */

import { type ParseArgsConfig, parseArgs } from 'node:util';

export interface Command {
  readonly name: string;
  /** One line. */
  readonly summary: string;
  readonly help: string;
  /** @returns the exit code @throws UsageError */
  run(args: readonly string[]): Promise<number>;
}

/** The words of a call are off: exit code 2. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
  /** Whose words they are; empty: those before any command. */
  readonly command: string;

  /** `message` is one or more sentences. */
  constructor(command: string, message: string) {
    super(message);
    this.command = command;
  }
}

/** The words after a command, by its options. @throws UsageError */
export function parseWords<T extends ParseArgsConfig>(command: string, config: T) {
  try {
    return parseArgs(config);
  } catch (error) {
    const why = (error as Error).message.replace(/\.$/, '');
    throw new UsageError(command, `Expected the options of ${command}, got others: ${why}.`);
  }
}

/** An option that is one of a few words. @throws UsageError */
export function oneOf<const T extends string>(command: string, option: string, value: string, known: readonly T[]): T {
  const found = known.find((one) => one === value);
  if (found !== undefined) return found;
  throw new UsageError(command, `Expected ${option} to be one of ${known.join(', ')}, got '${value}'.`);
}

/** An option that is a whole number; undefined where it was not given. @throws UsageError */
export function wholeNumber(
  command: string,
  option: string,
  text: string | undefined,
  least: number,
  most: number = Number.MAX_SAFE_INTEGER,
): number | undefined {
  if (text === undefined) return undefined;
  const value = /^\d+$/.test(text) ? Number(text) : Number.NaN;
  if (value >= least && value <= most) return value;
  throw new UsageError(command, `Expected ${option} to be a whole number from ${least} to ${most}, got '${text}'.`);
}
