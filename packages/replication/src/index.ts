export { type Block, BlockReader, BlockWriter, isBlock, sizeOfBlock, type TakeValue } from './block.ts';
export { ClientSession } from './client/client-session.ts';
export { refusedPart } from './client/non-plain-part.ts';
export { PendingCall } from './client/pending-call.ts';
export { checkRequestOptions, type RequestOptions, TIMEOUT_DEFAULT } from './client/request-options.ts';
export { type Cancel, type ClientHost, type ClientOwner, clientHost, type Scheduler } from './client-host.ts';
