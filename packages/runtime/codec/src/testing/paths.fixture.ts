import { Copier } from '../copy/copier.ts';
import { Decoder } from '../decode/decoder.ts';
import { Encoder } from '../encode/encoder.ts';
import { decodeValue, encodeValue } from '../stored-value.ts';
import { nodeInspector as inspector } from './node-inspector.fixture.ts';

type Send = <T>(value: T) => T;

function stream(encode: (encoder: Encoder, value: unknown) => Uint8Array, isInProcess = false): Send {
  const encoder = new Encoder({ inspector });
  const decoder = new Decoder();
  if (isInProcess) {
    encoder.stayInProcess();
    encoder.announceKeys();
  }
  return (value) => {
    const bytes = encode(encoder, value);
    return decoder.decode(bytes, 0, bytes.length, encoder.takeTransfers()) as never;
  };
}

const copier = new Copier({ inspector });

/** The paths on which a value stays in the process. */
export const IN_PROCESS: readonly (readonly [string, Send])[] = [
  ['a copy', (value) => copier.copy(value)],
  [
    'a frame for a thread',
    stream((encoder, value) => encoder.encodeToPost(value, new Uint8Array(new SharedArrayBuffer(256))), true),
  ],
];

/** The paths on which a value is stored or sent to another process. */
export const PORTABLE: readonly (readonly [string, Send])[] = [
  ['a portable frame', stream((encoder, value) => encoder.encode(value))],
  ['a stored value', (value) => decodeValue(encodeValue(value, { inspector })) as never],
  ['a frame in parts', stream((encoder, value) => Buffer.concat([...encoder.encodeInParts(value, 64)]))],
];
