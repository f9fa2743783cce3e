import { simError } from './errors.ts';

/** Without the promise hooks and patchable built-ins of Node.js, a run could pass although it is not deterministic. */
export function mustRunOnNode(): void {
  const runtime = ['Bun', 'Deno'].find((name) => process.versions[name.toLowerCase()] !== undefined);
  if (runtime !== undefined)
    throw simError('TROUPE_SIM_RUNTIME', `The simulator does not run on ${runtime}. Run it with Node.js.`);
}
