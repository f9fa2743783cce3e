/** The backups that administrators are reading from this process. Each advances only as fast as it is read. */

import { RESTART } from '../backup/backup-format.ts';
import { type BackupOptions, PAGE_BYTES } from '../backup/backup-run.ts';
import type { Cancel, ClientHost } from '../client-host.ts';
import { serviceError } from '../errors.ts';

/** The next bytes of a backup file, which are empty while the service is being read. `copied` is the backup's progress. */
export interface DownloadPage {
  readonly data: Uint8Array;
  readonly copied: number;
  readonly isLast: boolean;
  /** Whether the file starts again after this page. */
  readonly restarts?: boolean;
}

/** The longest wait for a page. @units milliseconds */
export const PAGE_WAIT = 1_000;
/** A backup that is not read for this long is ended. @units milliseconds */
const IDLE_MAX = 60_000;

interface Download {
  readonly chunks: AsyncGenerator<Uint8Array, unknown>;
  readonly ending: AbortController;
  copied: number;
  /** The part of the last chunk that has not been sent. */
  rest: Uint8Array;
  reading?: Promise<IteratorResult<Uint8Array, unknown>> | undefined;
  cancelExpiry?: Cancel;
}

export class BackupDownloads {
  readonly #host: ClientHost;
  readonly #downloads = new Map<number, Download>();
  #lastId = 0;

  constructor(host: ClientHost) {
    this.#host = host;
  }

  /** Returns the id of a new download. */
  begin(open: (options: BackupOptions) => Download['chunks']): number {
    const ending = new AbortController();
    const chunks = open({ signal: ending.signal, onProgress: ({ bytes }) => (download.copied = bytes) });
    const download: Download = { chunks, ending, copied: 0, rest: new Uint8Array() };
    this.#downloads.set(++this.#lastId, download);
    this.#renew(this.#lastId, download);
    return this.#lastId;
  }

  /** @throws (rejects) TROUPE_SERVICE_UNAVAILABLE for a download that has ended, and the errors of the backup */
  async next(id: number): Promise<DownloadPage> {
    const download = this.#downloads.get(id);
    if (download === undefined) throw serviceError('TROUPE_SERVICE_UNAVAILABLE', 'The backup has expired. Repeat it.');
    this.#renew(id, download);
    const late = Promise.withResolvers<undefined>();
    const cancel = this.#host.after(PAGE_WAIT, () => late.resolve(undefined));
    const pieces: Uint8Array[] = [];
    let isLast = false;
    try {
      for (let free = PAGE_BYTES; free > 0 && !isLast;) {
        if (download.rest.length === 0) {
          const step = await Promise.race([(download.reading ??= download.chunks.next()), late.promise]);
          if (step === undefined) break;
          download.reading = undefined;
          if (step.value === RESTART)
            return { data: new Uint8Array(), copied: download.copied, isLast, restarts: true };
          if (step.done === true) isLast = true;
          else download.rest = step.value;
        }
        const piece = download.rest.subarray(0, free);
        download.rest = download.rest.subarray(free);
        pieces.push(piece);
        free -= piece.length;
      }
    } finally {
      cancel();
    }
    return { data: new Uint8Array(Buffer.concat(pieces)), copied: download.copied, isLast };
  }

  end(id: number): void {
    const download = this.#downloads.get(id);
    this.#downloads.delete(id);
    download?.cancelExpiry?.();
    download?.ending.abort();
    download?.chunks.return(undefined).catch(() => {});
  }

  close(): void {
    for (const id of this.#downloads.keys()) this.end(id);
  }

  #renew(id: number, download: Download): void {
    download.cancelExpiry?.();
    download.cancelExpiry = this.#host.after(IDLE_MAX, () => this.end(id));
  }
}
