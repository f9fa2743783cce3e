/** Injects a bug by replacing a method of a service's internal class, in the processes of one simulation only. */
import { globSync } from 'node:fs';
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { currentProcess } from '@troupe/actors/host';
import { assertDefined } from '@troupe/protocol';
import type { main } from './application.ts';
import type { ServiceSimulation } from './focus.ts';

type Method = (...args: unknown[]) => unknown;

const PACKAGES = resolve(import.meta.dirname, '../../../packages');

interface MethodBug {
  readonly id: string;
  readonly what: string;
  /** The service whose seeds must find the bug. */
  readonly service: string;
  /** The file begins with the name of its package, as in `raft/src/core/raft.ts`. */
  readonly method: readonly [file: string, className: string, name: string];
  readonly replacement: (this: never, original: Method, ...args: never[]) => unknown;
}

export interface ServiceBug extends Pick<MethodBug, 'id' | 'what' | 'service'> {
  /** Must be called before the services are imported. */
  prepare?(): void;
  inject(simulation: ServiceSimulation): ServiceSimulation;
}

export function methodBug({ method: [file, className, name], replacement, ...about }: MethodBug): ServiceBug {
  const inject = (simulation: ServiceSimulation): ServiceSimulation => {
    const [path] = globSync(`*/${file}`, { cwd: PACKAGES });
    const prototype = createRequire(import.meta.url)(`${PACKAGES}/${path}`)[className]?.prototype;
    const original: Method = assertDefined(prototype?.[name], `${file} to have the method ${className}.${name}`);
    const faulty = new WeakSet<object>();
    const running = (): object => currentProcess()?.launcher as object;
    prototype[name] = function (this: never, ...args: never[]): unknown {
      return faulty.has(running()) ? replacement.call(this, original.bind(this), ...args) : original.apply(this, args);
    };
    const withBug =
      (start: typeof main): typeof main =>
      (process) => {
        faulty.add(running());
        return start(process);
      };
    const mains = Object.entries(simulation.processes as Record<string, typeof main>);
    return {
      ...simulation,
      processes: Object.fromEntries(mains.map(([each, start]) => [each, withBug(start)])),
    };
  };
  return { ...about, inject };
}
