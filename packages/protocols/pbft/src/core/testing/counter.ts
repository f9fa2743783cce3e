/** A state machine for tests: it counts operations. */
import { pack, unpackArray } from '../message-pack.ts';
import type { PbftCommand, PbftResult } from '../shape.ts';

/** Creates a machine whose result, for an operation or a query, is the number of operations so far. */
export function counterMachine(): (command: PbftCommand) => PbftResult {
  let count = 0;
  return (command) => {
    switch (command.kind) {
      case 'execute':
        return {
          kind: 'results',
          results: command.operations.map(({ isQuery }) => encodeNumber(isQuery ? count : ++count)),
        };
      case 'query':
        return { kind: 'results', results: command.queries.map(() => encodeNumber(count)) };
      case 'snapshot':
        return { kind: 'snapshot', data: encodeNumber(count) };
      case 'restore':
        count = decodeNumber(command.data);
        return { kind: 'restored' };
    }
  };
}

/** Encodes a number as an operation or a result. */
export function encodeNumber(value: number): Uint8Array {
  return pack([value]);
}

/** Reverses `encodeNumber`. Returns NaN for other bytes. */
export function decodeNumber(bytes: Uint8Array): number {
  return Number(unpackArray(bytes)?.[0]);
}
