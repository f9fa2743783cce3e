/**
 * Detects a lost token: no node holds it and it is not in flight. This is stable, because nodes never create one
 * unasked.
 */
import { type GlobalSnapshot, messagesInFlight } from 'troupe/snapshot';
import type { RingState, Token } from './ring.ts';

export type Detector = (snapshot: GlobalSnapshot<RingState, Token>) => boolean;

export const isLost: Detector = (snapshot) => statesAlone(snapshot) && messagesInFlight(snapshot).length === 0;

/** Deliberately wrong: ignores a token in flight. */
export const statesAlone: Detector = ({ parts }) => parts.every(({ core }) => !core.state.hasToken);
