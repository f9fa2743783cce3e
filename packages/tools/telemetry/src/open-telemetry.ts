/** Loads `@opentelemetry/api`, which is an optional peer dependency. */

export type OpenTelemetry = typeof import('@opentelemetry/api');

/** The instrumentation scope of Troupe's spans and metrics. */
export const SCOPE = 'troupe';

/** Resolves with the API, or with undefined if the package is not installed. */
export async function loadOpenTelemetry(): Promise<OpenTelemetry | undefined> {
  try {
    return await import('@opentelemetry/api');
  } catch (error) {
    const code = (error as { code?: unknown } | undefined)?.code;
    if (code === 'ERR_MODULE_NOT_FOUND' || code === 'MODULE_NOT_FOUND') return undefined;
    throw error;
  }
}
