/** The components that several views use. Preact renders every string as text. */

import { type ComponentChildren, createContext, type JSX } from 'preact';
import { useContext, useEffect, useRef, useState } from 'preact/hooks';
import { PAGE_SIZE, type Params, type ProcessOverview, type Shown } from '../src/answers.ts';
import { type Polled, request } from './api.ts';
import { linkWith, readRoute, update } from './route.ts';

type Children = { readonly children?: ComponentChildren };

/** What the selected process allows, its run, the theme, and a function that shows a short message. */
export const Session = createContext({
  access: { state: false, actions: false, trace: false } as ProcessOverview['access'],
  run: '',
  theme: 'auto',
  notify: (_message: string): void => {},
});

const TONES = {
  good: 'ok up healthy completed active',
  lead: 'leader primary',
  busy: 'running awaiting waiting compensating joining leaving',
  warn: 'degraded candidate pre-candidate view-change state-transfer paused restarting stopping parked reconnecting not-answering no-leader',
  bad: 'failed down not-ready rejected terminated unreachable isolated',
};

export const toneOf = (status: string): string =>
  Object.entries(TONES).find(([, statuses]) => statuses.split(' ').includes(status))?.[0] ?? 'plain';

export const Badge = ({ status }: { status: string }): JSX.Element => (
  <span class={`badge ${toneOf(status)}`}>{status.replaceAll('-', ' ')}</span>
);

export const Swatch = ({ colour }: { colour: string }): JSX.Element => (
  <i class="swatch" style={{ background: colour }} />
);

export function Card(props: Children & { title?: ComponentChildren; aside?: ComponentChildren; label?: string }) {
  return (
    <section class="card" aria-label={props.label}>
      {props.title && (
        <header>
          <h2>{props.title}</h2>
          {props.aside && <div class="aside">{props.aside}</div>}
        </header>
      )}
      {props.children}
    </section>
  );
}

export const Empty = ({ title, children }: Children & { title: string }): JSX.Element => (
  <div class="empty">
    <strong>{title}</strong>
    {children && <p>{children}</p>}
  </div>
);

export const Notice = ({ children }: Children): JSX.Element => (
  <p class="notice" role="status">
    {children}
  </p>
);

/** Renders the latest answer, below the error if the latest request has failed. */
export function Loaded<T>({ of, children }: { of: Polled<T>; children: (data: T) => ComponentChildren }) {
  return (
    <>
      {of.error !== undefined && <Notice>{of.error}</Notice>}
      {of.data !== undefined ? children(of.data) : of.error === undefined && <div class="empty loading">Loading…</div>}
    </>
  );
}

/** A heading that starts with `#` is that of a column of numbers, and one that ends with `?` is hidden on a phone. */
export function Table({ head, rows, selected }: { head: string[]; rows: TableRow[]; selected?: string | undefined }) {
  const classes = head.map((name) => `${name.startsWith('#') ? 'number' : ''} ${name.endsWith('?') ? 'wide' : ''}`);
  return (
    <div class="scroll">
      <table>
        <thead>
          <tr>
            {head.map((name, column) => (
              <th key={name} scope="col" class={classes[column]}>
                {name.replace(/^#|\?$/g, '')}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map(([key, ...cells]) => (
            <tr key={key} class={key === selected ? 'selected' : ''}>
              {cells.map((cell, column) => (
                <td key={head[column]} class={classes[column]}>
                  {cell}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

type TableRow = readonly [key: string, ...cells: ComponentChildren[]];

const FIRST_PAGE = { offset: undefined, after: undefined };

export function Search({ label, params }: { label: string; params: Params }) {
  const [typed, setTyped] = useState<string>();
  // The URL follows the box with a delay, in which typing continues. Only a link or the history may replace the text.
  const inUrl = useRef(params['search']);
  useEffect(() => {
    const { search } = readRoute().params;
    if (search !== inUrl.current) setTyped(undefined);
    inUrl.current = search;
  }, [params['search']]);
  useEffect(() => {
    if (typed === undefined) return;
    const timer = setTimeout(() => {
      inUrl.current = typed || undefined;
      update({ ...FIRST_PAGE, search: inUrl.current });
    }, 200);
    return () => clearTimeout(timer);
  }, [typed]);
  const value = typed ?? params['search'] ?? '';
  const onInput = (event: Event): void => setTyped((event.target as HTMLInputElement).value);
  return (
    <input
      type="search"
      name="search"
      aria-label={label}
      placeholder={label}
      maxLength={512}
      value={value}
      onInput={onInput}
    />
  );
}

/** A value and its label. The empty value removes the parameter. */
type Choice = readonly [value: string, label: string];

interface ChoiceProps {
  readonly label: string;
  /** The parameter that is chosen. */
  readonly name: string;
  readonly value: string | undefined;
  readonly choices: readonly Choice[];
}

export const asChoices = (values: readonly string[]): Choice[] => values.map((value) => [value, value]);

export function Select({ label, name, value = '', choices }: ChoiceProps) {
  // Another service has other definitions.
  const cleared = { ...FIRST_PAGE, id: undefined, ...(name === 'service' && { type: undefined }) };
  const onChange = (event: Event): void =>
    update({ ...cleared, [name]: (event.target as HTMLSelectElement).value || undefined });
  return (
    <select aria-label={label} value={value} onChange={onChange}>
      {choices.map(([choice, text]) => (
        <option key={choice} value={choice}>
          {text}
        </option>
      ))}
    </select>
  );
}

export const Segments = ({ label, name, value = '', choices }: ChoiceProps): JSX.Element => (
  <nav class="segments" aria-label={label}>
    {choices.map(([choice, text]) => (
      <a key={choice} href={linkWith({ ...FIRST_PAGE, [name]: choice || undefined })} aria-current={choice === value}>
        {text}
      </a>
    ))}
  </nav>
);

/** Pages by position. The server skips at most 950 rows. */
export function OffsetPager({ params, total }: { params: Params; total: number }) {
  const offset = Number(params['offset'] ?? 0);
  const end = Math.min(total, offset + PAGE_SIZE);
  if (total <= PAGE_SIZE && offset === 0) return null;
  return (
    <footer class="pager">
      <span>{`${offset + 1}–${end} of ${total.toLocaleString('en')}`}</span>
      {offset > 0 && <a href={linkWith({ offset: String(Math.max(0, offset - PAGE_SIZE)) })}>Previous</a>}
      {end < Math.min(total, 1_000) && <a href={linkWith({ offset: String(end) })}>Next</a>}
      {end >= 1_000 && end < total && <span>Only the first 1,000 are listed.</span>}
    </footer>
  );
}

export function CursorPager({ params, next }: { params: Params; next: string | null }) {
  if (next === null && params['after'] === undefined) return null;
  return (
    <footer class="pager">
      <span />
      {params['after'] !== undefined && <a href={linkWith(FIRST_PAGE)}>First page</a>}
      {next !== null && <a href={linkWith({ after: next })}>Next</a>}
    </footer>
  );
}

/** A list, and beside it the details of its selected row. On a phone the details replace the list. */
export function Split({ children, detail }: Children & { detail: ComponentChildren }) {
  if (!detail) return <div class="split">{children}</div>;
  return (
    <div class="split open">
      {children}
      <aside class="card detail" aria-label="Details">
        <a class="close" href={linkWith({ id: undefined })} aria-label="Close the details">
          ×
        </a>
        {detail}
      </aside>
    </div>
  );
}

export const Facts = ({ of }: { of: Readonly<Record<string, ComponentChildren>> }): JSX.Element => (
  <dl class="facts">
    {Object.entries(of).map(([name, value]) => (
      <div key={name}>
        <dt>{name}</dt>
        <dd>{value}</dd>
      </div>
    ))}
  </dl>
);

export function Values({ values }: { values: readonly Shown[] }) {
  if (values.some(({ value }) => value === undefined))
    return (
      <p class="hint">
        State is hidden. To show it, pass <code>state: true</code> to <code>inspect</code>.
      </p>
    );
  return values.map(({ label, value }) => (
    <div key={label}>
      <h3>{label}</h3>
      <pre>{JSON.stringify(value, null, 2)}</pre>
    </div>
  ));
}

interface ActionProps extends Children {
  readonly name: string;
  readonly params: Params;
  /** The message after a success. */
  readonly done: string;
  /** Asks for a second click. */
  readonly isDestructive?: boolean;
  /** By default, whether the selected process allows actions. */
  readonly isAllowed?: boolean;
}

/** How long Confirm is disabled, in milliseconds. A double tap does not count its clicks, so it needs this delay. */
const CONFIRM_DELAY = 500;

export function Action({ name, params, done, isDestructive = false, isAllowed, children }: ActionProps) {
  const { access, notify } = useContext(Session);
  const [phase, setPhase] = useState<'idle' | 'arming' | 'armed' | 'sent'>('idle');
  useEffect(() => {
    const timer = phase === 'arming' ? setTimeout(() => setPhase('armed'), CONFIRM_DELAY) : undefined;
    return () => clearTimeout(timer);
  }, [phase]);
  if (!(isAllowed ?? access.actions)) return null;
  const onClick = async ({ detail: clicks }: MouseEvent): Promise<void> => {
    // The second click of a double click can also land on a button that has just moved there.
    if (phase === 'arming' || phase === 'sent' || clicks === 2) return;
    if (isDestructive && phase === 'idle') return setPhase('arming');
    setPhase('sent');
    const sending = request('POST', name, params).then(() => done);
    notify(await sending.catch((error: Error) => error.message));
    setPhase('idle');
  };
  return (
    <button
      type="button"
      class={phase}
      aria-busy={phase === 'sent'}
      aria-disabled={phase === 'arming'}
      onClick={onClick}
      onKeyDown={(event) => event.repeat && event.key === 'Enter' && event.preventDefault()}
      onBlur={() => setPhase((now) => (now === 'sent' ? now : 'idle'))}
    >
      {phase === 'arming' || phase === 'armed' ? 'Confirm' : children}
    </button>
  );
}
