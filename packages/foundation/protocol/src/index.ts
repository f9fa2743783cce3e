export type { Answered, IsTied, RepliesOf, ReplyTo } from './answered.ts';
export { assert, assertDefined, assertOption, assertSynchronous, unreachable } from './assert.ts';
export { type Beside, beside, type Side } from './beside.ts';
export { type Brand, compareIds, type NodeId, nodeId, sortedIds, type Ticks, ticks } from './brand.ts';
export { CLASS_NAME_MAX, type Class, type ClassCodec, classNamed, classOf, registerClass } from './classes.ts';
export type { Core } from './core.ts';
export { type CrashStop, crashStop } from './crash-stop.ts';
export { CoreDriver, type DriverHost, type DriverSituation } from './driver.ts';
export { WAITING_SENDS_MAX } from './durability-gate.ts';
export type { Effect, Effects } from './effects.ts';
export { type ErrorCode, type ErrorDetails, isTroupeError, TroupeError } from './error.ts';
export type { ErrorKind } from './error-kind.ts';
export type {
  AppliedEvent,
  Event,
  IndicationEvent,
  MessageEvent,
  PersistedEvent,
  PersistFailedEvent,
  RepliedEvent,
  RequestEvent,
  RequestId,
  StartEvent,
  TimeoutEvent,
} from './event.ts';
export {
  type InstanceParts,
  inheritsNothing,
  instanceFrom,
  instanceParts,
  isInstance,
  isPlaceholder,
} from './instances.ts';
export {
  type Instance,
  type Keyed,
  type KeyedOptions,
  type KeyedRecord,
  type KeyedReply,
  type KeyedRequest,
  type KeyedState,
  keyed,
  RETIRED,
} from './keyed.ts';
export { type Carries, type Linked, type LinkIndication, type LinkRequest, linked } from './linked.ts';
export { type KeyedName, labelOf, type Name, type ScopedName } from './name.ts';
export { PartPort } from './part-port.ts';
export { partsOf } from './parts.ts';
export { clonePlain, fingerprint, PLAIN_DEPTH_MAX } from './plain-data.ts';
export { preview, truncate } from './preview.ts';
export { type Choose, chooseTame, EffectRecorder } from './recorder.ts';
export { RequestNumbers } from './request-numbers.ts';
export type { AnyShape, CoreShape, Shape } from './shape.ts';
export { type Fits, type LayersOf, type Stacked, type StackOf, stack } from './stack.ts';
export { type Scheduled, TimeHeap } from './time-heap.ts';
export { type Unkeyed, unkeyed } from './unkeyed.ts';
