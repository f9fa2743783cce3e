/**
 * Keeps release 0.8 from opening a store whose log it would replay differently.
 *
 * That release applies a command in the form of 0.9 by its own rules, and reports nothing. It would apply commands that were
 * rejected as out of order, and compare values differently. It does reject a store that has the value `diverged`, and shows
 * its text, so the mark is stored there.
 */
import type { OpenStore } from '@troupe/service-kit/internal';
import type { LogStore } from '@troupe/storage';

export const DIVERGED = 'diverged';

/** Stores hold this text, so it must not change. */
export const RELEASE_MARK =
  'The store of this member has commands of Troupe 0.9, and an earlier release would apply them differently. Start it with Troupe 0.9, or restore a backup of the earlier release.';

/** @internal Returns a function that marks a member's store if an applied command has the form of release 0.9. */
export function releaseMarker<Command>(
  store: OpenStore | undefined,
  hasNewForm: (command: Command) => boolean,
): (applied: readonly Command[]) => void {
  let isMarked = store === undefined;
  return (applied) => {
    const opened = !isMarked && applied.some(hasNewForm) ? store?.() : undefined;
    if (opened === undefined) return;
    isMarked = true;
    // The core's next write meets the same failure, and reports it.
    mark(opened).catch(() => (isMarked = false));
  };
}

async function mark(store: LogStore): Promise<void> {
  if (store.get(DIVERGED)?.length) return;
  store.write({ values: { [DIVERGED]: Buffer.from(RELEASE_MARK) } });
  await store.sync();
}
