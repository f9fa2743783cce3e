/** The cron schedules of a queue or a workflow. Their handles have the same methods. */

import type { BareKernel } from '@troupe/actors/host';
import type { Queues } from '@troupe/queue';
import type { Params, ScheduleRow } from '../answers.ts';
import { RequestError } from '../errors.ts';
import { required } from '../params.ts';
import { handleOf, LIMITS } from './services.ts';

const ownerOf = (kernel: BareKernel, params: Params): Pick<Queues, 'schedules' | 'unschedule'> =>
  handleOf(kernel, params, ['queue', 'workflow']);

export async function listSchedules(kernel: BareKernel, params: Params): Promise<ScheduleRow[]> {
  const schedules = await ownerOf(kernel, params).schedules(required(params, 'type'), LIMITS);
  return schedules.map(({ name, cron, timeZone, overlap, nextAt }) => ({ id: name, cron, timeZone, overlap, nextAt }));
}

export async function unschedule(kernel: BareKernel, params: Params): Promise<void> {
  const [type, name] = [required(params, 'type'), required(params, 'id')];
  if (!(await ownerOf(kernel, params).unschedule(type, name, LIMITS)))
    throw new RequestError(404, `${type} has no schedule '${name}'.`);
}
