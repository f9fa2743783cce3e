import { AsyncLocalStorage } from 'node:async_hooks';

/** The simulated process whose code is running. It also marks code that resumes between events or after the run. */
export const processContext: AsyncLocalStorage<object> = new AsyncLocalStorage();
