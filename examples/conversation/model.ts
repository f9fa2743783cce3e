/** A fake language model. It streams its answer word by word, as the client of a real one would. */

export interface Message {
  readonly role: 'user' | 'assistant';
  readonly text: string;
}

const TOKEN_DELAY = 10;

/** "Count to N" gets N numbers, which makes a turn as long as you like. Any other prompt is echoed. */
export function answerTo(prompt: string): string[] {
  const count = /^count to (\d{1,5})$/i.exec(prompt)?.[1];
  const words = count
    ? Array.from({ length: Number(count) }, (_, index) => index + 1)
    : `You said: ${prompt}`.split(' ');
  return words.map((word, index) => (index === 0 ? `${word}` : ` ${word}`));
}

/** @param caller Provides the signal that cancels the request, and the clock, so that tests can use virtual time. */
export async function* generate(
  history: readonly Message[],
  caller: { readonly signal: AbortSignal; sleep(delay: number): Promise<void> },
): AsyncGenerator<string> {
  for (const token of answerTo(history.at(-1)?.text ?? '')) {
    await caller.sleep(TOKEN_DELAY);
    caller.signal.throwIfAborted();
    yield token;
  }
}
