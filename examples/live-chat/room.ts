/** A chat room with a live feed, and a bot whose slow answers delay no other message. */

import { setTimeout as sleep } from 'node:timers/promises';
import PQueue from 'p-queue';
import { defineActor, defineResource } from 'troupe';

/** A room asks the bot at most two questions at a time. */
const questions = defineResource('questions', { scope: 'actor', open: () => new PQueue({ concurrency: 2 }) });

/** Stands for a slow service, such as a language model. */
const askBot = (question: string, signal: AbortSignal): Promise<string> =>
  sleep(20, question.toUpperCase(), { signal });

export const Room = defineActor(import.meta, 'Room', {
  init: () => ({ lines: [] as string[] }),
  on: {
    say({ lines }, { user, text }: { user: string; text: string }, ctx) {
      if (text === '/crash') throw new Error(`${user} has found a bug.`);
      function add(line: string): void {
        lines.push(line);
        ctx.unstashAll(); // wakes the readers of `follow`
      }
      add(`${user}: ${text}`);
      if (!text.startsWith('@bot ')) return undefined;
      const question = text.slice('@bot '.length);
      return ctx.later((signal) => ctx.resource(questions).add(() => askBot(question, signal), { signal }), {
        done: (answer) => add(`bot: ${answer}`),
      });
    },
    /** The history, and then each new line. A slow reader only falls behind. */
    async *follow({ lines }, _none: undefined, ctx) {
      for (let next = 0; ; next++) {
        while (next === lines.length) yield* ctx.stash();
        yield lines[next] as string;
      }
    },
  },
});
