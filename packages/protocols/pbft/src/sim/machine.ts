/** The simulated state machine: a counter whose snapshot spans many chunks, and whose answers are not all replicated. */
import { counterMachine, decodeNumber, encodeNumber } from '../core/testing/index.ts';
import type { PbftCommand, PbftResult } from '../index.ts';

const PADDING_BYTES = 1_000;

/** Returns the count in a result or an answer. */
export function countIn(result: Uint8Array): number {
  return decodeNumber(result[0] === 0 ? result.subarray(1) : result);
}

export function simulatedMachine(): (command: PbftCommand) => PbftResult {
  const counter = counterMachine();
  let isRestored = false;
  // Like the key-value machine's answer to a watch, an answer depends on whether the state came from a snapshot.
  const answer = (result: Uint8Array): Uint8Array => (isRestored ? Uint8Array.of(0, ...result) : result);
  return (command) => {
    if (command.kind === 'restore') {
      isRestored = true;
      return counter({ kind: 'restore', data: command.data.subarray(PADDING_BYTES) });
    }
    const result = counter(command);
    if (result.kind === 'snapshot') {
      const count = decodeNumber(result.data);
      const data = new Uint8Array(PADDING_BYTES + result.data.length).fill(count);
      data.set(encodeNumber(count), PADDING_BYTES);
      return { kind: 'snapshot', data };
    }
    if (result.kind !== 'results') return result;
    const isQuery = (i: number): boolean => command.kind !== 'execute' || command.operations[i]?.isQuery === true;
    return { kind: 'results', results: result.results.map((bytes, i) => (isQuery(i) ? answer(bytes) : bytes)) };
  };
}
