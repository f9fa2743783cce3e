/** The limits and the progress of one backup. */
import { mustBeFunction } from '@troupe/actors/host';
import { serviceError } from '../errors.ts';
import type { Lifetime } from '../lifetime.ts';
import { checkRequestOptions, type RequestOptions, TIMEOUT_DEFAULT } from '../request-options.ts';

/** How far a backup has come. */
export interface BackupProgress {
  /** The bytes that have been read from the service. */
  readonly bytes: number;
}

/** The options of `handle.backup`. */
export interface BackupOptions extends RequestOptions {
  /**
   * The limit for the whole backup, in milliseconds. Without it, the backup fails if one of its requests takes 10 seconds.
   *
   * @default no limit
   */
  readonly timeout?: number;
  /** Called after each page. If it throws, the backup fails with that error. */
  readonly onProgress?: (progress: BackupProgress) => void;
}

/** The size of the pages in which a service is copied. */
export const PAGE_BYTES: number = 2 ** 19;

/** One backup in progress. A service passes `limits()` to each of its requests, and reports each page that it has read. */
export class BackupRun {
  readonly lifetime: Lifetime;
  readonly #options: BackupOptions;
  readonly #begin: number;
  #bytes = 0;

  /** @throws TROUPE_OPTION_INVALID */
  constructor(lifetime: Lifetime, options: BackupOptions) {
    checkRequestOptions('handle.backup', options, ['onProgress']);
    if (options.onProgress !== undefined) mustBeFunction('onProgress', options.onProgress);
    this.lifetime = lifetime;
    this.#options = options;
    this.#begin = lifetime.host.now();
  }

  /** Returns the options for the next request. */
  limits(): RequestOptions & { readonly timeout: number } {
    const { timeout, signal } = this.#options;
    const left = timeout === undefined ? TIMEOUT_DEFAULT : this.#begin + timeout - this.lifetime.host.now();
    return { timeout: Math.max(0, left), ...(signal && { signal }) };
  }

  /** Reports a page. @throws as `mustContinue` does */
  copied(bytes: number): void {
    this.#bytes += bytes;
    this.#options.onProgress?.({ bytes: this.#bytes });
    this.mustContinue();
  }

  /** @throws TROUPE_SERVICE_CLOSED, TROUPE_SERVICE_CANCELLED, TROUPE_SERVICE_TIMEOUT */
  mustContinue(): void {
    const { name, isClosed } = this.lifetime;
    const { timeout, signal } = this.#options;
    const what = `The backup of '${name}'`;
    if (isClosed) throw serviceError('TROUPE_SERVICE_CLOSED', `${what} failed: the handle is closed.`, { name });
    if (signal?.aborted === true)
      throw serviceError('TROUPE_SERVICE_CANCELLED', `${what} was cancelled by its signal.`, { name }, signal.reason);
    if (this.limits().timeout === 0)
      throw serviceError('TROUPE_SERVICE_TIMEOUT', `${what} did not finish within ${timeout} ms.`, { name, timeout });
  }
}
