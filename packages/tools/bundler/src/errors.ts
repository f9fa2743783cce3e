import { type ErrorCode, TroupeError } from '@troupe/protocol';

/** The error codes of this package, each with its cause and remedy. */
export const BUNDLER_ERRORS = {
  TROUPE_BUNDLE:
    'The bundler plugin cannot make this build work on threads. The message names the file or the option to change.',
} as const satisfies Readonly<Record<ErrorCode, string>>;

export const bundleError = (message: string): TroupeError => new TroupeError('TROUPE_BUNDLE', message);
