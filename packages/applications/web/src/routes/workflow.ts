import { optionInvalid, type System } from '@troupe/actors';
import { isTroupeError } from '@troupe/protocol';
import { nextPause } from '@troupe/protocol/internal';
import { clientHost } from '@troupe/service-kit';
import type { AnyWorkflow, RunInfo, Workflows } from '@troupe/workflow';
import type { Route } from '../contract.ts';
import { callRoute, guardOf, type RouteInput, streamRoute } from './route.ts';

/** The part of a run that a client sees. It leaves out steps and errors. */
export type RunProgress<Output> = Pick<RunInfo<Output>, 'status' | 'progress' | 'output'>;

/** Makes routes to a workflow. The key is the id of a run. All users share these ids, so `authorize` must check them. */
export interface WorkflowRoutes<User, T, Output> {
  /** Begins the run, unless it exists. */
  begin<Input = undefined, Parsed = undefined>(
    ...input: RouteInput<User, Input, Parsed, T>
  ): Route<'ask', NoInfer<Input>, void>;
  /** Sends the run an event with this name. */
  send<Input = undefined, Parsed = undefined>(
    event: string,
    ...input: RouteInput<User, Input, Parsed, unknown>
  ): Route<'ask', NoInfer<Input>, void>;
  /** Cancels the run, as `workflows.cancel` does. */
  cancel(): Route<'ask', undefined, void>;
  /** Replies with the run's progress, or null if there is no such run. */
  get(): Route<'ask', undefined, RunProgress<Output> | null>;
  /** Yields the run's progress now and after each change, until it has a final status. It waits 5 s for the run to begin. */
  progress(): Route<'follow', undefined, RunProgress<Output>>;
}

/** How long a follower waits for a run to begin, and the pauses between its checks, in milliseconds. */
const BEGIN = { timeout: 5_000, min: 20, max: 500 } as const;

const progressOf = ({ status, progress, output }: RunInfo): RunProgress<unknown> => ({ status, progress, output });

export function workflowRoutes(
  system: System,
  workflows: Workflows,
  workflow: AnyWorkflow,
  authorize: unknown,
): object {
  if (typeof workflows?.begin !== 'function')
    throw optionInvalid('workflows', 'the handle of started workflows', workflows);
  if (!workflows.workflows.includes(workflow?.name))
    throw optionInvalid('the workflow', 'one that was passed to start', workflow?.name);
  const [host, target] = [clientHost(system), `workflow/${workflow.name}`];
  return {
    begin: (...input: unknown[]) =>
      callRoute(guardOf(target, authorize, input), async ({ key, payload }, { timeout }) => {
        await workflows.begin(workflow, payload, { id: key, timeout });
      }),
    send: (event: string, ...input: unknown[]) =>
      callRoute(guardOf(target, authorize, input), ({ key, payload }, { timeout, requestId }) =>
        workflows.send(workflow, key, event, payload, { timeout, ...(requestId !== undefined && { requestId }) }),
      ),
    cancel: () =>
      callRoute(guardOf(target, authorize), ({ key }, { timeout }) => workflows.cancel(workflow, key, { timeout })),
    get: () =>
      callRoute(guardOf(target, authorize), async ({ key }, { timeout }) => {
        const run = await workflows.get(workflow, key, { timeout });
        return run === undefined ? null : progressOf(run);
      }),
    progress: () =>
      streamRoute('follow', guardOf(target, authorize), async function* ({ key }, signal) {
        yield {};
        const deadline = host.now() + BEGIN.timeout;
        for (let delay: number = BEGIN.min; ; delay = nextPause(BEGIN, delay)) {
          try {
            for await (const run of workflows.watch(workflow, key, { signal }))
              yield { value: [progressOf(run)], replaces: true };
            return;
          } catch (error) {
            if (!isTroupeError(error, 'TROUPE_WORKFLOW_NOT_FOUND') || host.now() >= deadline) throw error;
          }
          await host.sleep(delay);
        }
      }),
  };
}
