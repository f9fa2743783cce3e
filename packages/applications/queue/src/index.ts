export type { SqlTransaction } from '@troupe/entity/extension';
export type { RetryOptions } from '@troupe/service-kit/internal';
export type { ConsumeOptions, Consumer } from './client/consumer.ts';
export type { DeliveredMessage, Message } from './client/delivery.ts';
export type { DeadLetter, StoredMessage } from './client/stored-message.ts';
export type { MessageState } from './data/format.ts';
export type { Enqueued, MessageOptions } from './data/new-message.ts';
export type { StoredError } from './data/stored-error.ts';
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
} from './definition/definitions.ts';
export { enqueue, publish } from './definition/message.ts';
export type { QueueStats } from './entity/queue-entity.ts';
export type { Schedule, ScheduleInfo } from './entity/schedules.ts';
export { MessageRejection, MessageRetry, type MessageRetryOptions } from './errors.ts';
export type {
  CancelOptions,
  DeadLetterOptions,
  EnqueueOptions,
  MessageSelector,
  MessagesOptions,
  PurgeOptions,
  Queues,
  TransactionalEnqueueOptions,
} from './service/handle.ts';
export type { SavedJob, SavedJobStatus } from './service/saved-jobs.ts';
export { type AttachOptions, attach, type QueueDefinitions, type StartOptions, start } from './service/start.ts';
