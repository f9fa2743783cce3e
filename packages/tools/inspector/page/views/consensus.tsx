/** The groups of all protocols. The page remembers each member's recent roles, so that an election stays visible. */

import { type ComponentChildren, createContext } from 'preact';
import { useContext, useMemo, useRef } from 'preact/hooks';
import type { Group, Groups, Member, Overview } from '../../src/answers.ts';
import { type Term, Timeline, WINDOW } from '../../src/timeline.ts';
import { usePoll } from '../api.ts';
import { clock, count } from '../format.ts';
import { Action, Badge, Card, Empty, Loaded, Notice, Search, toneOf, Values } from '../parts.tsx';
import type { ViewProps } from '../view.tsx';

const TERMS: Readonly<Record<string, readonly [protocol: string, term: string, progress: string]>> = {
  raft: ['Raft', 'Term', 'Committed'],
  paxos: ['Paxos', 'Ballot', 'Chosen'],
  pbft: ['PBFT', 'View', 'Executed'],
};

const Processes = createContext<Overview['processes']>([]);

export function ConsensusView({ params, overview }: ViewProps) {
  const { search } = params;
  const polled = usePoll<Groups>('groups', { search }, 250, 0);
  // The box stays once it is shown. Otherwise it would vanish when its text is deleted.
  const hasSearch = useRef(false);
  hasSearch.current ||= search !== undefined || (polled.data?.total ?? 0) > 4;
  return (
    <Loaded of={polled}>
      {({ groups, total }) => (
        <Processes.Provider value={overview.processes}>
          {hasSearch.current && (
            <div class="toolbar">
              <Search label="Search groups" params={params} />
            </div>
          )}
          {groups.length === 0 && (
            <Card>
              <Empty title="No groups">
                {search
                  ? 'No name matches.'
                  : 'This process has not started Raft, Paxos, PBFT or a protocol of your own.'}
              </Empty>
            </Card>
          )}
          {groups.map((group) => {
            const View = group.protocol === 'service' ? DefinedCard : GroupCard;
            return <View key={`${group.kind} ${group.name}`} group={group} />;
          })}
          {total > groups.length && <p class="hint">{count(total - groups.length)} more groups. Search to find one.</p>}
        </Processes.Provider>
      )}
    </Loaded>
  );
}

/** A group from `defineProtocol` or `defineService`. */
function DefinedCard({ group }: { group: Group }) {
  const { kind, name, members, error } = group;
  const connected = members.filter(({ role, detail }) => role === 'up' && !detail?.isIsolated);
  const title = (
    <>
      {name} {kind !== name && <small>{kind}</small>}
    </>
  );
  return (
    <Card title={title} aside={`${connected.length} of ${members.length} members connected`} label={`${kind} ${name}`}>
      {error !== undefined && <Notice>{error}</Notice>}
      <ul class="members">
        {members.map((member) => (
          <MemberItem key={member.id} group={group} member={member}>
            <Values values={member.detail?.values ?? []} />
          </MemberItem>
        ))}
      </ul>
    </Card>
  );
}

function MemberItem({ group, member, children }: { group: Group; member: Member; children: ComponentChildren }) {
  const { id, role, problem, detail } = member;
  return (
    <li class={toneOf(detail?.isIsolated ? 'isolated' : role)} aria-label={`${id}, ${role}`}>
      <header>
        <b>{id}</b>
        {detail?.isIsolated && <Badge status="isolated" />}
        {member.isWitness && <Badge status="witness" />}
        <Badge status={role} />
      </header>
      {children}
      {problem !== undefined && <p title={problem}>{problem}</p>}
      <MemberActions group={group} member={member} />
    </li>
  );
}

function GroupCard({ group }: { group: Group }) {
  const timeline = useMemo(() => new Timeline(), []);
  useMemo(() => timeline.add(group, Date.now()), [group]);
  const [protocol, term = '', progress] = TERMS[group.kind] ?? [];
  const { leader, elections } = timeline;
  const end = Math.max(1, ...group.members.map(({ last = 0 }) => last));
  const title = (
    <>
      {group.name} <small>{protocol}</small>
    </>
  );
  const termOf = ({ term: number, epoch }: Term): string =>
    `${term.toLowerCase()} ${number}${epoch === undefined ? '' : ` of epoch ${epoch}`}`;
  const summary = leader ? `${leader.id} leads in ${termOf(leader)}` : <Badge status="no-leader" />;
  return (
    <Card title={title} aside={summary} label={`${protocol} ${group.name}`}>
      {group.error !== undefined && <Notice>{group.error}</Notice>}
      <ul class="members">
        {group.members.map((member) => (
          <MemberItem key={member.id} group={group} member={member}>
            <dl>
              {member.epoch !== undefined && (
                <div>
                  <dt>Epoch</dt>
                  <dd>{count(member.epoch)}</dd>
                </div>
              )}
              <div>
                <dt>{term}</dt>
                <dd>{count(member.term)}</dd>
              </div>
              <div>
                <dt>{progress}</dt>
                <dd>
                  {count(member.committed)}
                  {(member.committed ?? end) < end - 1 && <small> {count(end - (member.committed ?? 0))} behind</small>}
                </dd>
              </div>
            </dl>
            <div class="bar">
              <i class="faint" style={{ width: `${(100 * (member.last ?? 0)) / end}%` }} />
              <i style={{ width: `${(100 * (member.committed ?? 0)) / end}%` }} />
            </div>
          </MemberItem>
        ))}
      </ul>
      <Roles timeline={timeline} members={group.members} />
      {elections.length > 1 && (
        <ol class="elections" aria-label="Elections">
          {elections.map((election) => (
            <li key={termOf(election)}>
              <time>{clock(election.at)}</time> {election.id} leads in {termOf(election)}
            </li>
          ))}
        </ol>
      )}
    </Card>
  );
}

function MemberActions({ group: { kind, protocol, name, node: owner }, member }: { group: Group; member: Member }) {
  const { id, role, node, process, detail, isWitness } = member;
  // These actions go to the member's own process, which may not be the selected one.
  const own = useContext(Processes).find((each) => each.name === process);
  const access = process === undefined ? {} : { isAllowed: own?.overview?.access.actions === true };
  const target = { protocol, name, id, ...(process && { process }) };
  return (
    <footer>
      {node !== undefined && node !== 'main' && role !== 'unreachable' && (
        <Action
          name="kill"
          params={{ node, ...(process && { process }) }}
          done={`Killed ${node}.`}
          isDestructive
          {...access}
        >
          Kill {node}
        </Action>
      )}
      {detail?.isIsolated === false && (
        <Action name="isolate" params={target} done={`Isolated ${id}.`} isDestructive {...access}>
          Isolate
        </Action>
      )}
      {detail?.isIsolated && (
        <Action name="heal" params={target} done={`Healed ${id}.`} {...access}>
          Heal
        </Action>
      )}
      {kind === 'raft' && role === 'follower' && !isWitness && !detail?.isIsolated && (
        <Action name="transfer" params={{ kind, name, node: owner, to: id }} done={`${id} is the leader.`}>
          Make leader
        </Action>
      )}
    </footer>
  );
}

function Roles({ timeline, members }: { timeline: Timeline; members: readonly Member[] }) {
  const now = Date.now();
  const offsetOf = (at: number): number => Math.max(0, 100 - (100 * (now - at)) / WINDOW);
  return (
    <div class="roles" role="img" aria-label="The roles of the members during the last 30 seconds">
      {members.map(({ id }) => (
        <div key={id}>
          <span>{id}</span>
          <div class="track">
            {timeline.roles.get(id)?.map(({ at, role }, index, changes) => {
              const style = { left: `${offsetOf(at)}%`, right: `${100 - offsetOf(changes[index + 1]?.at ?? now)}%` };
              return role !== undefined && <i key={at} class={toneOf(role)} title={role} style={style} />;
            })}
          </div>
        </div>
      ))}
      <p>
        <span>Last 30 s</span>
        {Object.entries({ lead: 'leader', plain: 'follower', warn: 'election', bad: 'unreachable' }).map(
          ([tone, name]) => (
            <span key={tone}>
              <i class={`swatch ${tone}`} />
              {name}
            </span>
          ),
        )}
      </p>
    </div>
  );
}
