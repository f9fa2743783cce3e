/** The input to the diagram renderers. It describes only nodes, events and messages, so it suits any protocol. */
import type { TracedEvent } from '../trace.ts';

/** The data for a space-time diagram: a trace from a simulation or a live system, and its failure, if any. */
export interface Story {
  /** A one-line title. */
  readonly title: string;
  /** The events, in order. If the first has an `index` above 0, that many earlier events were discarded. */
  readonly events: readonly TracedEvent[];
  /**
   * The unit of event times.
   *
   * @default 'tick'
   */
  readonly unit?: 'tick' | 'ms' | undefined;
  /** Set if the lanes are actors and not nodes. */
  readonly lanes?: 'actors' | undefined;
  /** The failure to show at the end of the diagram. */
  readonly verdict?: Verdict | undefined;
  /** A command that reproduces the run. */
  readonly command?: string | undefined;
}

/** For a progress failure the beginning of the trace matters most, because the rest is only waiting. */
export function shownOf({ verdict }: Story): { readonly shown: 'beginning' | 'end'; readonly keepsCauses: boolean } {
  const shown = verdict?.kind === 'eventually' || verdict?.kind === 'finally' ? 'beginning' : 'end';
  return { shown, keepsCauses: verdict !== undefined };
}

/** The failure shown in a diagram. The `violation` of a run can be used as is. */
export interface Verdict {
  /** The kind of property, such as `always`. */
  readonly kind: string;
  /** The name of the property. */
  readonly property: string;
  /** The text to show instead of the property's name. */
  readonly title?: string | undefined;
  /** A description of the failure. */
  readonly message: string;
  /** The time of the failure. */
  readonly at: number;
}
