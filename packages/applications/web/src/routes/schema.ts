/** Validates a client's input. */

import { invalid, webError } from '../errors.ts';

/** A [Standard Schema](https://standardschema.dev), such as one from Zod, Valibot or ArkType. */
export interface Schema<Input = unknown, Output = Input> {
  /** The members of the standard that the gateway uses. */
  readonly '~standard': {
    readonly validate: (value: unknown) => unknown;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
    readonly jsonSchema?: { input(options: { target: string }): object };
  };
}

interface Result {
  readonly value?: unknown;
  readonly issues?: readonly { message: string; path?: readonly (PropertyKey | { key: PropertyKey })[] }[];
}

const ISSUES_MAX = 20;

export async function validate(schema: Schema | undefined, input: unknown): Promise<unknown> {
  if (schema === undefined) {
    if (input === undefined || input === null) return undefined;
    throw invalid('This route takes no input. Send none.');
  }
  const result = (await schema['~standard'].validate(input)) as Result;
  if (result.issues === undefined) return result.value;
  const issues = Array.from(result.issues.slice(0, ISSUES_MAX), ({ message, path = [] }) => ({
    message,
    path: Array.from(path, (part) => (typeof part === 'object' ? part.key : part)),
  }));
  const where = ['input', ...(issues[0]?.path ?? [])].map(String).join('.');
  throw webError('TROUPE_WEB_REQUEST_INVALID', `The ${where} is invalid: ${issues[0]?.message}`, { issues });
}

export function isDeeperThan(value: unknown, depth: number): boolean {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return false;
  const parts = value instanceof Map || value instanceof Set ? [...value] : Object.values(value);
  return depth === 0 || parts.some((part) => isDeeperThan(part, depth - 1));
}
