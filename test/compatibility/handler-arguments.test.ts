/** Unit tests of applications build these values by hand, so a new required field would stop them from compiling. */
import type { DeadLetter, Message } from 'troupe/queue';
import type * as saga from 'troupe/saga';
import type * as workflow from 'troupe/workflow';
import { expectTypeOf, it } from 'vitest';

type RequiredKeys<T> = { [K in keyof T]-?: object extends Pick<T, K> ? never : K }[keyof T];
type MessageKeys = 'id' | 'payload' | 'orderingKey' | 'enqueuedAt';
type StepKeys = 'key' | 'attempt' | 'signal' | 'ctx' | 'result';

it('requires only the fields of release 0.2 in messages and step contexts', () => {
  expectTypeOf<RequiredKeys<Message<0>>>().toEqualTypeOf<MessageKeys | 'attempt' | 'signal'>();
  expectTypeOf<RequiredKeys<DeadLetter<0>>>().toEqualTypeOf<MessageKeys | 'attempts' | 'failedAt' | 'error'>();
  expectTypeOf<RequiredKeys<workflow.CompensationContext<0>>>().toEqualTypeOf<StepKeys>();
  expectTypeOf<RequiredKeys<saga.CompensationContext<0, 0, 0, 0>>>().toEqualTypeOf<
    StepKeys | 'id' | 'data' | 'results' | 'epoch' | 'env'
  >();
});
