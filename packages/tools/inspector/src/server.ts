/**
 * The inspector's HTTP interface. `GET /` is the page, `GET /api/NAME` a query and `POST /api/NAME` an action. Parameters
 * are in the URL, and the parameter `process` selects another process of the cluster.
 */

import { hash, randomUUID } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { System } from '@troupe/actors';
import type { Group, Groups, Member, MemberDetail, Overview, Params, ProcessOverview, Recording } from './answers.ts';
import type { ClusterLink } from './cluster-link.ts';
import type { Capture } from './collector.ts';
import { describeFailure, fromReply, RequestError, toReply } from './errors.ts';
import { checkRequest, type Guards } from './guards.ts';
import { loadPage } from './page-assets.ts';
import { oneOf } from './params.ts';
import { type ProcessSource, readOnly } from './process-source.ts';
import { drawCapture, SECONDS_MAX, titleOf } from './recording.ts';

interface Response {
  readonly status: number;
  readonly type: 'text/html' | 'text/plain' | 'application/json';
  readonly body: string;
  readonly policy?: string;
}

/** How long to wait for another process, in milliseconds. */
const TIMEOUTS = { overview: 2_000, other: 1_000 * (SECONDS_MAX + 5) } as const;
const IN_FLIGHT_MAX = 64;
const DIAGRAMS_KEPT = 4;
const POLICY = "default-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
/** The diagram has a policy of its own in its HTML. The sandbox also denies it the page's origin. */
const DIAGRAM_POLICY = "sandbox allow-scripts; frame-ancestors 'self'";
const HEADERS = {
  'cache-control': 'no-store',
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
} as const;

export interface ServerParts {
  readonly system: System;
  readonly source: ProcessSource;
  readonly link: ClusterLink;
  readonly guards: Guards;
  readonly allowsActions: boolean;
}

export class InspectorServer {
  readonly #parts: ServerParts;
  readonly #process: string;
  readonly #diagrams = new Map<string, string>();
  #page: Response | undefined;
  #inFlight = 0;
  #recordings = 0;

  constructor(parts: ServerParts) {
    this.#parts = parts;
    this.#process = parts.system.cluster?.process ?? 'local';
  }

  /** Never rejects. */
  async serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { status, type, body, policy } = await this.#respond(request).catch((error: unknown) =>
      request.url?.startsWith('/api/') ? json(() => Promise.reject(error)) : errorPage(error),
    );
    const headers = { 'content-type': `${type}; charset=utf-8`, 'content-security-policy': policy ?? POLICY };
    response.writeHead(status, { ...HEADERS, ...headers }).end(body);
  }

  async #respond(request: IncomingMessage): Promise<Response> {
    const { pathname, searchParams } = checkRequest(request, this.#parts.guards);
    const { token: _token, process = this.#process, ...params } = Object.fromEntries(searchParams);
    const name = /^\/api\/([\w-]+)$/.exec(pathname)?.[1];
    const isAction = request.method === 'POST' && name !== undefined;
    if (!isAction && request.method !== 'GET') throw new RequestError(405, 'This method is not allowed.');
    if (isAction && !this.#parts.allowsActions) throw readOnly();
    if (pathname === '/') return (this.#page ??= await pageResponse());
    const diagram = pathname === '/diagram' ? this.#diagrams.get(params['id'] ?? '') : undefined;
    if (diagram !== undefined) return diagramResponse(diagram, params);
    if (name === undefined) throw new RequestError(404, 'There is no such page.');
    if (this.#inFlight >= IN_FLIGHT_MAX) throw new RequestError(429, 'Too many requests are in flight.');
    this.#inFlight++;
    const answer = (): Promise<unknown> => {
      if (name === 'overview' && !isAction) return this.#overview();
      if (name === 'groups' && !isAction) return this.#groups(process, params);
      if (name === 'record' && !isAction) return this.#record(process, params);
      return this.#ask(process, name, params, isAction);
    };
    return await json(answer).finally(() => this.#inFlight--);
  }

  async #ask<T>(process: string, name: string, params: Params, isAction = false): Promise<T> {
    const { source, link } = this.#parts;
    const request = { name, params, isAction };
    if (process === this.#process) return fromReply<T>(await source.answer(request));
    return await link.ask<T>(
      process,
      request,
      name === 'overview' || name === 'member' ? TIMEOUTS.overview : TIMEOUTS.other,
    );
  }

  async #overview(): Promise<Overview> {
    const { system, link, allowsActions } = this.#parts;
    // The health checks of other processes also reach the members in the recorded one.
    const params = this.#recordings > 0 ? { quiet: 'true' } : {};
    const read = async (name: string): Promise<Overview['processes'][number]> => {
      try {
        const overview = await this.#ask<ProcessOverview>(name, 'overview', params);
        const { access, nodes, health, services, incidents } = overview;
        if (![nodes, health, services, incidents].every(Array.isArray)) throw new Error('Its answer is malformed.');
        return { name, overview: { ...overview, access: { ...access, actions: allowsActions && access.actions } } };
      } catch (error) {
        return { name, error: describeFailure(error)[1] };
      }
    };
    const processes = await Promise.all([this.#process, ...link.processes].map(read));
    return { cluster: system.cluster?.name ?? null, processes };
  }

  /** Each member's own process decides whether its state is shown. */
  async #groups(process: string, params: Params): Promise<Groups> {
    const { groups, total } = await this.#ask<Groups>(process, 'groups', params);
    const withDetail = async ({ protocol, name }: Group, member: Member): Promise<Member> => {
      if (member.role === 'unreachable') return member;
      const reading = this.#ask<MemberDetail>(member.process ?? process, 'member', { protocol, name, id: member.id });
      return { ...member, detail: await reading.catch(() => undefined) };
    };
    const detailed: Group[] = [];
    // One group at a time, because a node accepts only a few requests.
    for (const group of groups)
      detailed.push({ ...group, members: await Promise.all(group.members.map((member) => withDetail(group, member))) });
    return { groups: detailed, total };
  }

  async #record(process: string, params: Params): Promise<Recording> {
    const lanes = oneOf(params, 'lanes', ['nodes', 'actors']);
    this.#recordings++;
    const capture = await this.#ask<Capture>(process, 'trace', params).finally(() => this.#recordings--);
    const id = randomUUID();
    this.#diagrams.set(id, await drawCapture(capture, lanes));
    for (const old of [...this.#diagrams.keys()].slice(0, -DIAGRAMS_KEPT)) this.#diagrams.delete(old);
    return { id, title: titleOf(capture), events: capture.events.length, incomplete: capture.incomplete };
  }
}

async function json(answer: () => Promise<unknown>): Promise<Response> {
  const [status, body] = await toReply(answer);
  return { status, type: 'application/json', body };
}

function errorPage(error: unknown): Response {
  const [status, body] = describeFailure(error);
  return { status, type: 'text/plain', body };
}

/** A sandboxed frame does not inherit the theme that was chosen on the page. */
function diagramResponse(diagram: string, params: Params): Response {
  const theme = oneOf(params, 'theme', ['auto', 'light', 'dark']);
  const body =
    theme === 'auto' ? diagram : diagram.replace('</head>', `<style>:root { color-scheme: ${theme}; }</style></head>`);
  return { status: 200, type: 'text/html', body, policy: DIAGRAM_POLICY };
}

/** The script and the style are inline, and the policy allows them by hash. The page loads nothing else. */
async function pageResponse(): Promise<Response> {
  const { script, style } = await loadPage();
  const source = (text: string): string => `'sha256-${hash('sha256', text, 'base64')}'`;
  const allowed = `script-src ${source(script)}; style-src ${source(style)}; connect-src 'self'; frame-src 'self'; img-src data:`;
  const icon =
    "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 24 24' fill='%234f5bd5'><circle cx='12' cy='6' r='5'/><circle cx='5' cy='18' r='5'/><circle cx='19' cy='18' r='5'/></svg>";
  const body = `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Troupe inspector</title>
<link rel="icon" href="data:image/svg+xml,${icon}">
<style>${style}</style>
</head>
<body><noscript>The inspector needs JavaScript.</noscript><script type="module">${script}</script></body>
</html>
`;
  return { status: 200, type: 'text/html', body, policy: `${POLICY}; ${allowed}; require-trusted-types-for 'script'` };
}
