import { clearTimeout, setImmediate, setTimeout } from 'node:timers';

/** Settles like `work`, or rejects with the code ETIMEDOUT. After a blocked thread resumes, it reads waiting answers first. */
export function withDeadline<T>(work: Promise<T>, timeout: number): Promise<T> {
  return new Promise((resolve, reject) => {
    const expire = (): void =>
      reject(Object.assign(new Error(`no response within ${Math.round(timeout)} ms`), { code: 'ETIMEDOUT' }));
    const timer = setTimeout(() => setImmediate(expire), timeout);
    work.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
