/** Before the defaults of 0.4, all processes and runs share the global variables. That can hide a loss of data. */
import { countIn, type Evidence } from '../../evidence.ts';

/** Returns a function that names the variables created since this call in the report. */
export function reportSharedGlobals({ caveats }: Evidence): () => void {
  const before = new Set(Object.getOwnPropertyNames(globalThis));
  return () => {
    const added = Object.keys(globalThis).filter((name) => !before.has(name));
    if (added.length === 0) return;
    const advice = "To separate them, use load and set defaults: 'recommended' in the simulation";
    countIn(caveats, `Warning: these globals are shared and survive every kill: ${added.join(', ')}. ${advice}.`);
  };
}
