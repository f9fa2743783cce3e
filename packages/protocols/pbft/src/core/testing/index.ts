/** Tools for testing and simulating PBFT. None of them is secure or meant for production. */
export { type Batch, type ClientRequest, makeBatch, type Origin, parseRequest } from '../batch.ts';
export { decode, encodeFrame, type Frame, seal, serialize } from '../frames.ts';
export { type Message, type MessageKind, type MessageOf, NULL_DIGEST, type RequestMode } from '../messages.ts';
export { pbftWith } from '../pbft.ts';
export { RULES, type Rules } from '../rules.ts';
export { type Verdict, verdictOf } from '../sessions.ts';
export { BEHAVIOURS, type Behaviour, type ByzantineOptions, byzantine, intercept } from './byzantine.ts';
export { counterMachine, decodeNumber, encodeNumber } from './counter.ts';
export { standInCryptography } from './stand-in-cryptography.ts';
