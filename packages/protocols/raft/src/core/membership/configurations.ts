/**
 * The configurations that a member may still need: its base configuration and each later one in its log. The last one
 * is in force, whether committed or not (Raft §6). Truncating the log reverts to the one before.
 */
import { assertDefined } from '@troupe/protocol';
import type { Configuration, Entry, LogIndex } from '../log/entry.ts';

export interface ConfigurationAt {
  /** 0 for the bootstrap configuration. */
  readonly index: LogIndex;
  readonly configuration: Configuration;
}

/** @internal Sorted by index, and never empty. */
export type Configurations = ConfigurationAt[];

export function createConfigurations(
  base: ConfigurationAt,
  entries: readonly Entry[],
  first: LogIndex,
): Configurations {
  const configurations = [base];
  configurationsAppended(configurations, entries, first);
  return configurations;
}

/** Records entries appended from `first` on. Returns true if one is a configuration. */
export function configurationsAppended(
  configurations: Configurations,
  entries: readonly Entry[],
  first: LogIndex,
): boolean {
  const before = configurations.length;
  for (let at = 0; at < entries.length; at++) {
    const entry = entries[at] as Entry;
    if (entry.kind !== 'configuration') continue;
    configurations.push({ index: (first + at) as LogIndex, configuration: entry.data });
  }
  return configurations.length > before;
}

/** Records that entries from `from` on were dropped. Returns true if one was a configuration. */
export function configurationsTruncated(configurations: Configurations, from: LogIndex): boolean {
  const before = configurations.length;
  while (configurations.length > 1 && latestOf(configurations).index >= from) configurations.pop();
  return configurations.length < before;
}

/** Drops the configurations before the last committed one. No truncation or log snapshot can need them. */
export function forgetBefore(configurations: Configurations, commitIndex: LogIndex): void {
  let committed = 0;
  while (committed + 1 < configurations.length && atPosition(configurations, committed + 1).index <= commitIndex)
    committed++;
  if (committed > 0) configurations.splice(0, committed);
}

export function latestOf(configurations: Configurations): ConfigurationAt {
  return atPosition(configurations, configurations.length - 1);
}

/** Returns the configuration that was in force at `index`. */
export function configurationAt(configurations: Configurations, index: LogIndex): ConfigurationAt {
  let place = configurations.length - 1;
  while (place > 0 && atPosition(configurations, place).index > index) place--;
  return atPosition(configurations, place);
}

function atPosition(configurations: Configurations, place: number): ConfigurationAt {
  return assertDefined(configurations[place], 'a configuration');
}
