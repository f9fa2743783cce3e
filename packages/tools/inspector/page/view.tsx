import type { ComponentChildren } from 'preact';
import type { Overview, Params, ProcessOverview } from '../src/answers.ts';
import type { History } from './history.ts';
import { asChoices, Card, Empty, Select } from './parts.tsx';
import { linkTo, readRoute } from './route.ts';

/** What every view gets. */
export interface ViewProps {
  readonly params: Params;
  readonly overview: Overview;
  /** The selected process. */
  readonly process: ProcessOverview;
  readonly history: History;
}

interface ServiceProps extends ViewProps {
  readonly kind: string;
  /** What such a service holds, for the message that none is running. */
  readonly noun: string;
  /** `picker` chooses among the services, if there are several. */
  readonly children: (service: Params, picker: ComponentChildren) => ComponentChildren;
}

/** Renders the selected service of a kind. */
export function ForService({ kind, noun, params, process, children }: ServiceProps) {
  const services = process.services.filter((service) => service.kind === kind);
  const wanted = params['service'];
  const service = wanted === undefined ? services[0] : services.find(({ name }) => name === wanted);
  // Another service can have the same ids, so showing it instead would send actions to the wrong run.
  if (service === undefined && wanted !== undefined)
    return (
      <Card>
        <Empty title={`The service ${wanted} is not running`}>
          <a href={linkTo(readRoute().view)}>Show the running services</a>
        </Empty>
      </Card>
    );
  if (service === undefined)
    return (
      <Card>
        <Empty title={`No ${noun}`}>
          This process has not started a service of <code>troupe/{kind}</code>.
        </Empty>
      </Card>
    );
  const choices = asChoices(services.map(({ name }) => name));
  const picker = services.length > 1 && (
    <Select label="Service" name="service" value={service.name} choices={choices} />
  );
  return (
    <div class="stack" key={service.name}>
      {children({ ...service }, picker)}
    </div>
  );
}
