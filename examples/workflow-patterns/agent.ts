/** An agent whose tool returns megabytes. The first question starts the run, and a bug parks it instead of ending it. */
import { defineWorkflow, type Workflows } from 'troupe/workflow';

/** These stand for a language model and its tool. */
const think = (question: string, pages: readonly string[]): { url: string } | { answer: string } =>
  pages.length < 3
    ? { url: `page-${pages.length}` }
    : { answer: `answered "${question}" from ${pages.join('').length / 1e6} MB` };
const download = (url: string): string => url.padEnd(3_000_000, '.');

export const Agent = defineWorkflow(
  import.meta,
  'Agent',
  async (flow) => {
    const question = await flow.waitFor<string>('question');
    const pages: string[] = [];
    for (let turn = 0; ; turn++) {
      const reply = await flow.step(`think ${turn}`, () => think(question, pages));
      if ('answer' in reply) return reply.answer;
      pages.push(await flow.step(`download ${turn}`, () => download(reply.url)));
    }
  },
  { parkOnError: true },
);

export async function askAgent(workflows: Workflows) {
  await workflows.send(Agent, 'chat-1', 'question', 'why?', { begin: { input: undefined } });
  return await workflows.result(Agent, 'chat-1');
}
