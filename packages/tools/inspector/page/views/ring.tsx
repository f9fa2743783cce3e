import type { Params, Ring } from '../../src/answers.ts';
import { usePoll } from '../api.ts';
import { colourOf, count, plural } from '../format.ts';
import { Badge, Card, Loaded, Notice, Swatch, Table } from '../parts.tsx';
import { ForService, type ViewProps } from '../view.tsx';

export const RingView = (props: ViewProps) => (
  <ForService {...props} kind="dht" noun="hash table">
    {(service, picker) => (
      <>
        {picker && <div class="toolbar">{picker}</div>}
        <Store service={service} />
      </>
    )}
  </ForService>
);

const Store = ({ service }: { service: Params }) => (
  <Loaded of={usePoll<Ring>('ring', service, 1_000, 1)}>
    {(ring) => (
      <Card title={service['name']} aside={`Epoch ${ring.epoch} · ${ring.copies} replicas of each key`}>
        {ring.lost > 0 && <Notice>Every replica of {plural(ring.lost, 'partition')} is lost.</Notice>}
        <div class="ring">
          <Circle ring={ring} />
          <div>
            <Table
              head={['Member', 'Status', '#Primary for?', '#Replica of?', '#Keys', '#Hints?', '#Transfer']}
              rows={ring.members.map(({ id, role, replicas, keys, hints, transfer }, index) => [
                id,
                <span key="name" class="name">
                  <Swatch colour={colourOf(index)} />
                  {id}
                </span>,
                <Badge key="role" status={role} />,
                count(ring.owners.filter((owner) => owner === index).length),
                count(replicas),
                count(keys),
                count(hints),
                transfer && transfer.done < transfer.total ? `${transfer.done} of ${transfer.total}` : '–',
              ])}
            />
            <p class="hint">
              Each segment is a partition, in the colour of its primary. An outer mark shows a partition that is moving
              to other members.
            </p>
          </div>
        </div>
      </Card>
    )}
  </Loaded>
);

function Circle({ ring: { owners, moving, members } }: { ring: Ring }) {
  const arc = (partition: number, radius: number): string => {
    const point = (at: number): string => {
      const angle = (2 * Math.PI * at) / owners.length;
      return `${(radius * Math.sin(angle)).toFixed(2)} ${(-radius * Math.cos(angle)).toFixed(2)}`;
    };
    return `M${point(partition)}A${radius} ${radius} 0 0 1 ${point(partition + 0.5)}A${radius} ${radius} 0 0 1 ${point(partition + 1)}`;
  };
  return (
    <svg viewBox="-100 -100 200 200" role="img" aria-label="The partitions of the ring, by their primary">
      {members.map(({ id, role }, index) => {
        const path = owners.map((owner, partition) => (owner === index ? arc(partition, 76) : '')).join('');
        return (
          <path
            key={id}
            d={path}
            stroke={colourOf(index)}
            stroke-width="20"
            opacity={role === 'unreachable' ? 0.2 : 1}
          />
        );
      })}
      <path class="moving" d={moving.map((partition) => arc(partition, 92)).join('')} stroke-width="4" />
      <text y="2">{count(owners.length)}</text>
      <text y="18" class="caption">
        {moving.length === 0 ? 'partitions' : `partitions, ${count(moving.length)} moving`}
      </text>
    </svg>
  );
}
