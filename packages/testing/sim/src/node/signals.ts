/** Gives each incarnation its own process id, and lets it signal itself. */
import { constants } from 'node:os';
import { simError } from '../errors.ts';
import { replaceDescriptor } from '../guards/guards.ts';
import { systemError } from '../network/endpoint.ts';
import type { Incarnation } from '../processes/incarnation.ts';
import type { StandIns } from './stand-in.ts';

/** Above the largest id of Linux, so that an id which outlives the run names no real process. */
const FIRST_PID = 5_000_000;
const REAL_PID = process.pid;

/** @returns A function that restores the real id. */
export function separatePids(running: () => Incarnation | undefined): () => void {
  const pids = new Map<Incarnation | undefined, number>([[undefined, REAL_PID]]);
  const get = (): number | undefined => {
    const incarnation = running();
    if (!pids.has(incarnation)) pids.set(incarnation, FIRST_PID + pids.size);
    return pids.get(incarnation);
  };
  return replaceDescriptor(process, 'pid', { get });
}

export const SIGNALS: StandIns = {
  'process.kill'({ node, thread }, pid: number, signal: string | number = 'SIGTERM') {
    // A module that was loaded before the run may have saved the real id.
    const isSelf = [process.pid, REAL_PID].includes(Number(pid));
    if (signal === 0 && isSelf) return true;
    if (signal === 0) throw systemError('kill', 'ESRCH');
    const name = Object.entries(constants.signals).find((entry) => entry.includes(signal))?.[0];
    if (!isSelf || name === undefined || name === 'SIGSTOP' || thread.process === undefined) {
      const message = `Cannot call process.kill(${pid}, ${signal}) in a simulated run. A process can signal only itself. In the scenario, use world.kill(), world.stop() or world.pause().`;
      return node.fail(simError('TROUPE_SIM_ESCAPE', message));
    }
    thread.process.signal(name);
    return true;
  },
};
