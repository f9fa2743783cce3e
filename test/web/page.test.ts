import { expect, it, onTestFinished, vi } from 'vitest';
import { serve, take } from './server.fixture.ts';

it.each([true, false])(
  'sends the calls of pagehide listeners without waiting for a response; with a follow: %s',
  async (follows) => {
    const { clientOf, gateway, ann, signal } = await serve();
    const page = new EventTarget();
    onTestFinished(() => void vi.unstubAllGlobals());
    vi.stubGlobal('addEventListener', page.addEventListener.bind(page));
    let lastRequests: Request[] | undefined;
    const { ask, follow } = clientOf('ann', {
      headers: {},
      fetch(request) {
        request.headers.set('authorization', 'ann');
        return lastRequests?.push(request) ? new Promise(() => {}) : gateway.fetch(request);
      },
    }).room('a');
    if (follows) await follow.count(undefined, { signal }).next();
    lastRequests = [];
    vi.stubGlobal('event', { type: 'pagehide' });
    page.dispatchEvent(new Event('pagehide'));
    for (const text of ['draft', 'position']) {
      ask.say(text, { signal }).catch(() => {});
      await new Promise(setImmediate);
    }
    vi.unstubAllGlobals();
    expect(lastRequests.map((request) => request.signal.aborted)).toEqual([false, false]);
    for (const request of lastRequests) await gateway.fetch(request);
    expect(await take(ann.room('a').follow.events({}, { signal }), 2)).toMatchObject([
      { event: 'draft' },
      { event: 'position' },
    ]);
    expect(await ann.room('a').ask.say('next page')).toBe(3);
  },
);
