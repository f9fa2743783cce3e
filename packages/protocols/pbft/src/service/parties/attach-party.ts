/** `attach` with a roster. */
import { attachService, type ClientOwner } from '@troupe/service-kit';
import { serviceError } from '../errors.ts';
import { nameOf } from '../group-options.ts';
import { PbftHandle } from '../handle.ts';
import { openEvents } from '../listener.ts';
import { Party, type PartyOptions } from './party.ts';

/** @units milliseconds */
const CONNECT_TIMEOUT = 10_000;

export async function attachParty<Command, Query, Result, Answer>(
  owner: ClientOwner,
  options: PartyOptions<Command, Query, Result, Answer>,
): Promise<PbftHandle<Command, Query, Result, Answer>> {
  const name = nameOf('pbft.attach', options, ['roster', 'key']);
  const { machine, roster, key, authentication } = options;
  const variant = [machine.core.key, key?.name, authentication, roster];
  return await attachService(owner, { ...name, variant }, async (lifetime) => {
    const party = new Party(name, options);
    const { group } = party.settings;
    await party.connect(lifetime, 'client', CONNECT_TIMEOUT);
    const problems = party.problems.map(({ message }) => message);
    if (group.nodes.length - problems.length < group.quorum) {
      const message = `Cannot attach to '${name.group}': it needs ${group.quorum} replicas. ${problems.join(' ')}`;
      throw serviceError('TROUPE_PBFT_NOT_RUNNING', message, { cluster: name.group });
    }
    return new PbftHandle(machine, {
      ...party.settings,
      lifetime,
      replicas: party.endpoints(),
      events: await openEvents(lifetime),
      isDirect: true,
      rejection: () => party.rejection(),
    });
  });
}
