import { defineActor } from '@troupe/actors';

/** Makes its thread begin to exit, and then stay in an exit listener that posts to a broadcast channel. */
export const Quitter = defineActor(import.meta, 'Quitter', {
  init(channel: string) {
    process.on('exit', () => {
      new BroadcastChannel(channel).postMessage('exiting');
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    });
    return {};
  },
  on: {
    exit: () => process.exit(1),
    throwInTimer() {
      setTimeout(() => {
        throw new Error('thrown by a timer');
      });
    },
  },
});
