/** The start-up file of the first version. */
import { startService } from './service.ts';

export const start = () => startService();

if (import.meta.main) console.log((await start()).status);
