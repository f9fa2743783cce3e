/**
 * The interface of uniform consensus (UC1–UC4; Cachin, Guerraoui, Rodrigues, §5.2). A layer above can use any core that
 * implements it. Such a core guarantees:
 *
 * - Termination: every correct node decides, provided that every correct node proposes or that any node has decided.
 * - Validity: the decided value was proposed.
 * - Integrity: no node decides twice.
 * - Uniform agreement: no two nodes decide differently, even if one of them crashes.
 */
/** Proposes a value to a consensus instance. */
export interface ConsensusRequest<V> {
  readonly kind: 'propose';
  readonly value: V;
}

/** Reports the value that a consensus instance decided. It is the same on every node. */
export interface ConsensusIndication<V> {
  readonly kind: 'decide';
  readonly value: V;
}
