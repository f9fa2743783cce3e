export type { SqlTransaction } from '@troupe/entity/extension';
export type { RetryOptions } from '@troupe/service-kit/internal';
export type { ConsumeOptions, Consumer } from './consumer.ts';
export {
  type AdmissionOptions,
  type DeliveryOptions,
  type DurableTopic,
  type DurableTopicOptions,
  defineDurableTopic,
  defineQueue,
  type Named,
  type QueueDefinition,
  type QueueOptions,
  type Subscription,
} from './definitions.ts';
export type { DeliveredMessage, Message } from './delivery.ts';
export { MessageRejection, MessageRetry, type MessageRetryOptions, QUEUE_ERRORS } from './errors.ts';
export type { MessageState } from './format.ts';
export type {
  DeadLetterOptions,
  EnqueueOptions,
  MessageSelector,
  MessagesOptions,
  PurgeOptions,
  Queues,
  TransactionalEnqueueOptions,
} from './handle.ts';
export { enqueue, type MessageOptions, publish } from './message.ts';
export type { Enqueued } from './producer.ts';
export type { QueueStats } from './queue-entity.ts';
export type { Schedule, ScheduleInfo } from './schedules.ts';
export { type AttachOptions, attach, type QueueDefinitions, type StartOptions, start } from './start.ts';
export type { StoredError } from './stored-error.ts';
export type { DeadLetter, StoredMessage } from './stored-message.ts';
