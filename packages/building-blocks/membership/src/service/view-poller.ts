/**
 * Keeps a copy of one member's view by polling. The member stores no subscription, so its restart loses none, and a member
 * that hangs is noticed by the timeout. A long poll would keep an ask open, which blocks `system.drain()`.
 */

import type { ClientHost } from '@troupe/service-kit';
import { EMPTY_VIEW, eventsBetween, type Member, type MembershipEvent, nextView, type View } from '../index.ts';
import type { HandleSetup } from './handle.ts';
import type { MemberRef } from './member.ts';

const POLLS_PER_INTERVAL = 5;
/** The poller gives up on a member that does not answer within this many probe intervals. */
const TIMEOUT_INTERVALS = 4;

/** A poller that is notified of changes still polls after this many probe intervals, in case a notification is lost. */
const NOTIFIED_INTERVALS = 20;
/** It waits at least for this many of a stable member's probes, so that polling costs less than probing. */
const NOTIFIED_PROBES = 5;

/** The members that a poller can ask. */
export interface Observers {
  /** In order of preference. */
  readonly ids: readonly string[];
  /** Whether to stay with the first member, even when it is down or has left. */
  readonly isPinned: boolean;
}

export class ViewPoller {
  view: View = EMPTY_VIEW;
  /** The member that is being polled. */
  observer: string;
  private readonly host: ClientHost;
  private readonly setup: HandleSetup;
  private readonly onChange: (events: readonly MembershipEvent[]) => void;
  /** The members that have failed since the last answer. */
  private readonly tried = new Set<string>();
  private isStopped = false;
  private isNotified = false;
  /** Whether the view may have changed since the last poll began. */
  private isStale = false;
  private endPause: (() => void) | undefined;

  constructor(host: ClientHost, setup: HandleSetup, onChange: ViewPoller['onChange']) {
    this.host = host;
    this.setup = setup;
    this.onChange = onChange;
    this.observer = setup.observers.ids[0] as string;
    host.soon(() => void this.run());
  }

  /** Polls now. After the first call, the poller relies on further calls and rarely polls by itself. */
  refresh(): void {
    this.isNotified = true;
    this.isStale = true;
    this.endPause?.();
  }

  stop(): void {
    this.isStopped = true;
    this.endPause?.();
    this.view = nextView(this.view, this.view.members, false, this.host.now());
  }

  private async run(): Promise<void> {
    while (!this.isStopped) {
      try {
        await this.poll(await this.setup.find(this.observer));
      } catch (error) {
        if (!this.isStopped) this.host.log.debug({ err: error, member: this.observer }, 'a membership poll failed');
      }
      if (this.selectNextObserver()) continue;
      this.publish(this.view.members, false);
      await this.pause(this.setup.settings.probeInterval);
    }
  }

  /** Never resolves if the owner stops first. */
  private pause(delay: number): Promise<void> {
    if (this.isStopped) return Promise.resolve();
    return new Promise((resolve) => {
      const cancel = this.host.after(delay, resolve);
      this.endPause = () => {
        cancel();
        resolve();
      };
    });
  }

  /** Returns when the member has left. */
  private async poll(ref: MemberRef): Promise<void> {
    const { probeInterval, stableMultiplier = 1 } = this.setup.settings;
    const timeout = TIMEOUT_INTERVALS * probeInterval;
    const interval = probeInterval / POLLS_PER_INTERVAL;
    const rest = Math.max(NOTIFIED_INTERVALS, NOTIFIED_PROBES * stableMultiplier) * probeInterval;
    for (let after = -1; !this.isStopped; await this.pause(this.isNotified && !this.isStale ? rest : interval)) {
      this.isStale = false;
      const reply = await this.host.detached(() => ref.ask.request({ kind: 'view', after }, { timeout }));
      if (reply.kind !== 'view') continue;
      after = reply.version;
      const { members, serving } = reply.view;
      const hasLeft = members.some(({ id, status }) => id === this.observer && status === 'left');
      // The cluster keeps serving when the observer leaves it.
      this.publish(members, hasLeft && !this.setup.observers.isPinned ? this.view.serving : serving);
      if (hasLeft) return;
      this.tried.clear();
    }
  }

  /** Returns false if every member has been tried. The next round then begins with the preferred member. */
  private selectNextObserver(): boolean {
    const { ids, isPinned } = this.setup.observers;
    if (isPinned) return false;
    this.tried.add(this.observer);
    const { members } = this.view;
    const ranked = [...members.filter(({ status }) => status === 'active'), ...members].map(({ id }) => id);
    const next = [...ranked, ...ids].find((id) => !this.tried.has(id));
    if (next === undefined) this.tried.clear();
    this.observer = next ?? (ids[0] as string);
    return next !== undefined;
  }

  private publish(members: readonly Member[], serving: boolean): void {
    if (this.isStopped) return;
    const before = this.view;
    this.view = nextView(before, members, serving, this.host.now());
    this.onChange(eventsBetween(before, this.view));
  }
}
