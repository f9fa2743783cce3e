/** A machine that appends commands to a list, and answers every query with the whole list. */

import { plainFromBytes, plainToBytes } from '@troupe/state-machine';
import type { RaftCommand, RaftResult } from '../machine/machine.ts';

export function listMachine(): (command: RaftCommand) => RaftResult {
  let list: unknown[] = [];
  return (command) => {
    switch (command.kind) {
      case 'apply':
        return { kind: 'applied', results: command.commands.map(({ data }) => list.push(data)) };
      case 'query':
        return { kind: 'answered', answers: command.queries.map(() => [...list]) };
      case 'snapshot':
        return { kind: 'snapshot', data: plainToBytes(list) };
      case 'restore':
        list = plainFromBytes(command.data) as unknown[];
        return { kind: 'restored' };
    }
  };
}
