/** The indications and messages that the failure and leader detectors share. */
import type { NodeId } from '@troupe/protocol';

/** Reports that a perfect failure detector (P) has detected a crash. It is never retracted. */
export interface CrashIndication {
  readonly kind: 'crash';
  readonly node: NodeId;
}

/** Reports that an eventually perfect failure detector (◇P) has started or stopped suspecting a node. */
export interface SuspicionIndication {
  readonly kind: 'suspect' | 'restore';
  readonly node: NodeId;
}

/** Reports the node that an eventual leader detector (Ω) now trusts as the leader. */
export interface TrustIndication {
  readonly kind: 'trust';
  readonly leader: NodeId;
}

/** A failure detector's heartbeat. Each node sends a request to its peers once per period, and answers theirs. */
export type HeartbeatMessage = { readonly kind: 'heartbeat-request' } | { readonly kind: 'heartbeat-reply' };
