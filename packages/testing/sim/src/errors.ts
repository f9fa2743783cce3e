import { type ErrorCode, type ErrorDetails, TroupeError } from '@troupe/protocol';

/** The error codes of this package, each with its cause and remedy. */
export const SIM_ERRORS = {
  TROUPE_SIM_SCHEDULE:
    'The schedule is malformed, has another version, or belongs to another simulation. Record it again by running the seed it came from.',
  TROUPE_SIM_DEFINITION:
    'The simulation definition is invalid, or the module does not export one. The message names the field and what it must be.',
  TROUPE_SIM_TIME:
    'Simulated code read the real clock. Use ctx.now() in an actor, the time on the event in a core, or world.now in a program or client.',
  TROUPE_SIM_TIMER:
    'Simulated code set a real timer. Use ctx.after() or ctx.sleep() in an actor, out.setTimer() in a core, or world.after() in a program or client.',
  TROUPE_SIM_RANDOM:
    'Simulated code used real randomness. Use ctx.random() or ctx.choose() in an actor, out.choose() in a core, or world.choose() in a program or client.',
  TROUPE_SIM_NETWORK:
    'Simulated code used the real network, or a host that the simulation does not have. In a simulation of processes, add the host with world.serve(). Elsewhere, model it as an actor or a node.',
  TROUPE_SIM_ESCAPE:
    'Simulated code ran outside virtual time: an actor awaited real I/O or started a thread, or a core deferred work with a promise, microtask or process.nextTick(). Replace real I/O with a simulated actor, and make a core finish all work within its step.',
  TROUPE_SIM_NOT_DELIVERED:
    'A simulated client called a process that was down or still starting, so the request did not run. Retry it, or call another process.',
  TROUPE_SIM_OUTCOME_UNKNOWN:
    'A simulated process exited during a call, or did not answer in time. The request may or may not take effect. Record it as indeterminate in the history.',
  TROUPE_SIM_UNSUPPORTED:
    'The application used a feature that simulatedPostgres cannot reproduce. The message names it. Test that code against a real server.',
  TROUPE_SIM_UNHANDLED:
    'A promise was rejected during a simulation and had no handler. On a real thread this would crash the node. Await the promise or catch its error.',
  TROUPE_SIM_MUTATED:
    'A core changed a message after sending it, or while handling it. Copy state before sending it, and copy a received message before changing it.',
  TROUPE_SIM_THREW:
    'Test code (a property, observer, client, state machine or adversary) threw, rather than the code under test. The message says which part to fix.',
  TROUPE_SIM_NONDETERMINISTIC:
    'The same choices produced a different run. Look for Math.random(), real clocks, and state kept outside the simulated system. The message names the first difference.',
  TROUPE_SIM_ZENO:
    'Virtual time stopped advancing because events kept scheduling more events in the same tick. Look for a 0-tick timer that is set repeatedly.',
  TROUPE_SIM_ENDED:
    'The worker thread running the simulation exited unexpectedly. Look for process.exit() or an uncaught error in the simulated code.',
  TROUPE_SIM_ENDLESS:
    'A handler, step or property did not return in time. Look for an infinite loop in the event that the message names.',
  TROUPE_SIM_MEMORY: 'A run exceeded its memory limit. Look for unbounded growth in the event that the message names.',
  TROUPE_SIM_RUNTIME: 'The simulator was started on Bun or Deno. Run it with Node.js.',
  TROUPE_SIM_MODEL: 'A model or property threw during state exploration. Fix the error that the message reports.',
} as const satisfies Readonly<Record<ErrorCode, string>>;

export function simError(code: keyof typeof SIM_ERRORS, message: string, details?: ErrorDetails): TroupeError {
  return new TroupeError(code, message, details);
}
