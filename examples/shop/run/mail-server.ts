/** The mail provider, which is outside the shop. It sends one mail for each order, and temporarily rejects some. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';

const BOUNCE_RATE = 0.01;

export class MailServer {
  /** The ids of the orders whose mail was sent. */
  readonly mailed = new Set<string>();

  /** Handles `PUT /mails/ORDER`, and returns the HTTP status. */
  accept(url: string): number {
    if (Math.random() < BOUNCE_RATE) return 503;
    this.mailed.add(url.slice(url.lastIndexOf('/') + 1));
    return 204;
  }

  /** Listens on loopback until the process exits. Returns the origin. */
  async listen(): Promise<string> {
    const server = createServer(({ url = '' }, response) => response.writeHead(this.accept(url)).end());
    await once(server.listen(0, '127.0.0.1').unref(), 'listening');
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }
}
