/** Workflow definitions. Each is also the definition of the entities that are its runs. */

import { actorError } from '@troupe/actors';
import type { AnyEntityDefinition } from '@troupe/entity';
import type { AnyWorkflow, Flow, Workflow } from './flow.ts';
import { type Definition, definitionOf, type WorkflowOptions } from './options.ts';
import { defineRuns } from './run/handlers.ts';

const defined = new WeakMap<AnyWorkflow, { readonly entity: AnyEntityDefinition; readonly definition: Definition }>();

/** Returns undefined for anything but a workflow. */
export const entityOf = (workflow: AnyWorkflow): AnyEntityDefinition | undefined => defined.get(workflow)?.entity;
export const optionsOf = (workflow: AnyWorkflow): Definition | undefined => defined.get(workflow)?.definition;

/**
 * Defines a workflow: an async function whose progress is recorded, so that it continues after a restart. Call it at the
 * top level of a module, and pass the result to `start`.
 *
 * @param meta The module's `import.meta`.
 * @param name The name under which its runs are stored: up to 128 letters, digits, dots, dashes or underscores.
 * @throws TROUPE_DEFINITION_INVALID, TROUPE_OPTION_INVALID
 * @example
 * ```ts
 * export const Signup = defineWorkflow(import.meta, 'Signup', async (flow, email: string) => {
 *   await flow.step('welcome', ({ uniqueKey }) => sendMail(email, 'Welcome', uniqueKey));
 *   await flow.sleep(24 * 3_600_000);
 *   await flow.step('tips', ({ uniqueKey }) => sendMail(email, 'Three tips', uniqueKey));
 * });
 * ```
 */
export function defineWorkflow<Input = undefined, Output = void>(
  meta: Pick<ImportMeta, 'url'>,
  name: string,
  run: (flow: Flow, input: Input) => Promise<Output>,
  options: WorkflowOptions<NoInfer<Input>> = {},
): Workflow<Input, Output> {
  if (typeof run !== 'function')
    throw actorError(
      'TROUPE_DEFINITION_INVALID',
      `Cannot define the workflow ${String(name).slice(0, 128)}: expected an async function as the third argument.`,
    );
  const workflow = { name, url: meta?.url, run };
  const definition = definitionOf(workflow, options);
  defined.set(workflow, { entity: defineRuns(meta, definition), definition });
  return workflow;
}
