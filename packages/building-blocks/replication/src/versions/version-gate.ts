/** Keeps a call that needs a later version out of the log, where members with the earlier code would meet it. */
import { TroupeError } from '@troupe/protocol';
import { checkRequestOptions, type RequestOptions, TIMEOUT_DEFAULT, withinLimits } from '@troupe/service-kit';
import { mustHaveVersion, notYet, type Versions } from '@troupe/state-machine/internal';
import { copyIfStorable } from '../stored-values.ts';
import { answersIn, type Reports } from './version-report.ts';
import { POLL_MILLISECONDS, stoppedIn, type VersionSurvey } from './version-survey.ts';

/** The handle's own way to send a call. It rejects one that is cancelled or closed, with the protocol's error. */
type Send<Call, Options, Result> = (call: Call, options: Options) => Promise<Result>;

const COPIED_BYTES_MAX = 64 << 20;

/** @internal */
export class VersionGate {
  readonly #versions: Versions;
  readonly #survey: VersionSurvey;
  #isOpen: boolean;
  /** The calls that wait for a survey. Later calls wait behind them, because a handle's commands keep their order. */
  #held = 0;
  #learning: Promise<Reports> | undefined;

  constructor(versions: Versions, survey: VersionSurvey) {
    this.#versions = versions;
    this.#survey = survey;
    this.#isOpen = versions.latest === 1;
  }

  /** Whether calls can bypass `pass`. */
  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** @throws (rejects) TROUPE_VERSION_NOT_YET, TROUPE_VERSION_MISSING, and the errors of `send` */
  pass<Call, Options extends RequestOptions | undefined, Result>(
    call: Call,
    isWrite: boolean,
    options: Options,
    send: Send<Call, Options, Result>,
  ): Promise<Result> {
    const { running = 0 } = this.#survey;
    this.#isOpen = this.#held === 0 && running >= this.#versions.latest;
    try {
      if (this.#isOpen || (this.#held === 0 && this.#admits(call, isWrite, running))) return send(call, options);
    } catch (error) {
      return Promise.reject(error);
    }
    return this.#hold(call, isWrite, options, send);
  }

  #admits(call: unknown, isWrite: boolean, running: number): boolean {
    if (running < this.#versions.oldest) return false;
    return running >= this.#versions.latest || this.#versions.neededBy(call, isWrite, running) <= running;
  }

  async #hold<Call, Options extends RequestOptions | undefined, Result>(
    call: Call,
    isWrite: boolean,
    options: Options,
    send: Send<Call, Options, Result>,
  ): Promise<Result> {
    const { lifetime, faults } = this.#survey;
    const { host } = lifetime;
    if (options !== undefined) checkRequestOptions('a call', options, Object.keys(options ?? {}));
    const { timeout = TIMEOUT_DEFAULT, signal } = options ?? {};
    // The handle itself rejects a call that is too large.
    const copy = (copyIfStorable(call, COPIED_BYTES_MAX)?.copy ?? call) as Call;
    const deadline = host.now() + timeout;
    const timedOut = new TroupeError(
      'TROUPE_VERSION_NOT_YET',
      `The members of '${lifetime.name}' did not report their version within ${timeout} ms. Nothing was applied. Check handle.status().`,
    );
    this.#held++;
    const reports = await withinLimits(host, timeout, signal, this.#learn, () => timedOut).catch(() => undefined);
    this.#held--;
    const { running } = this.#survey;
    if (lifetime.isClosed || signal?.aborted || this.#admits(copy, isWrite, running ?? 0))
      return await send(copy, { ...options, timeout: Math.max(0, deadline - host.now()) });
    const stopped = reports && answersIn(reports).length < this.#survey.quorumOf(reports) && stoppedIn(reports, faults);
    if (stopped || running === undefined) throw stopped || timedOut;
    mustHaveVersion(this.#versions, running);
    throw notYet(this.#versions.neededBy(copy, isWrite, running), running);
  }

  /** Resolves with a survey that has begun after the call, or with the first that finds the group's version. */
  readonly #learn = (): Promise<Reports> => {
    const survey = this.#survey;
    if (survey.running !== undefined && this.#learning === undefined) return survey.quick();
    const untilKnown = async (): Promise<Reports> => {
      for (; ; await survey.lifetime.host.sleep(POLL_MILLISECONDS)) {
        const reports = await survey.quick();
        const isOver = survey.lifetime.isClosed || this.#held === 0;
        if (isOver || survey.running !== undefined || stoppedIn(reports, survey.faults)) return reports;
      }
    };
    this.#learning ??= untilKnown().finally(() => (this.#learning = undefined));
    return this.#learning;
  };
}
