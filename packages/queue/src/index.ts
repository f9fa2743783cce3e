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
export type { Message } from './delivery.ts';
export { MessageRejection, QUEUE_ERRORS } from './errors.ts';
export type { StoredError } from './format.ts';
export type { DeadLetter, DeadLetterOptions, EnqueueOptions, Queues } from './handle.ts';
export { enqueue, type MessageOptions, publish } from './message.ts';
export type { Enqueued } from './producer.ts';
export type { QueueStats } from './queue-entity.ts';
export { type AttachOptions, attach, type QueueDefinitions, type StartOptions, start } from './start.ts';
