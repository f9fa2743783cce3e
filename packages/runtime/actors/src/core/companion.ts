/** @internal Code that runs beside a member's core, for work that is not replicated and that needs the host. */
export interface Companion {
  /** Returns the reply to a request of its own, or undefined to pass the request to the core. */
  answer(request: unknown): object | undefined;
  /** Called after the machine has executed a command. */
  onApplied(command: unknown, result: unknown): void;
  /** Whether the member must drop its messages to and from this peer for now. */
  excludes?: ((peer: string) => boolean) | undefined;
  /** @param failure what a step of the core or its machine threw, if that has ended the member */
  stop(failure?: unknown): void;
}
