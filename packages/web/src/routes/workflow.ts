import { optionInvalid } from '@troupe/actors';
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
  /** Yields the run's progress now and after each change, until it has a final status. */
  progress(): Route<'follow', undefined, RunProgress<Output>>;
}

const progressOf = ({ status, progress, output }: RunInfo): RunProgress<unknown> => ({ status, progress, output });

export function workflowRoutes(workflows: Workflows, workflow: AnyWorkflow, authorize: unknown): object {
  if (typeof workflows?.begin !== 'function')
    throw optionInvalid('workflows', 'the handle of started workflows', workflows);
  if (!workflows.workflows.includes(workflow?.name))
    throw optionInvalid('the workflow', 'one that was passed to start', workflow?.name);
  return {
    begin: (...input: unknown[]) =>
      callRoute(guardOf(authorize, input), async ({ key, payload }, { timeout }) => {
        await workflows.begin(workflow, payload, { id: key, timeout });
      }),
    send: (event: string, ...input: unknown[]) =>
      callRoute(guardOf(authorize, input), ({ key, payload }, options) =>
        workflows.send(workflow, key, event, payload, options),
      ),
    cancel: () => callRoute(guardOf(authorize), ({ key }, { timeout }) => workflows.cancel(workflow, key, { timeout })),
    get: () =>
      callRoute(guardOf(authorize), async ({ key }, { timeout }) => {
        const run = await workflows.get(workflow, key, { timeout });
        return run === undefined ? null : progressOf(run);
      }),
    progress: () =>
      streamRoute('follow', guardOf(authorize), async function* ({ key }, signal) {
        yield {};
        for await (const run of workflows.watch(workflow, key, { signal }))
          yield { value: [progressOf(run)], replaces: true };
      }),
  };
}
