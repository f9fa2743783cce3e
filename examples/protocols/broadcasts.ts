/**
 * Three layers of broadcast, each on the indications of the one below. Members may crash and restart. A crash can lose an
 * indication, so `reliable` stores its messages and delivers them again after a restart. For brevity, it never deletes one.
 *
 * @paper Cachin, Guerraoui and Rodrigues: Introduction to reliable and secure distributed programming (2011), chapter 3
 */
import { defineProtocol, protocol } from 'troupe/compose';

export type Message = { from: string; index: number; value: number };
/** A member sets `needsAll` when it starts, because it may have crashed before it stored a packet. */
export type Packet = { messages: Message[]; needsAll?: boolean };

/** Delivers a packet to every member, unless the sender or that member crashes. */
export const bestEffort = protocol({
  name: 'best-effort',
  indicates: (packet: Packet) => packet,
  init: () => ({}),
  reads: { deliver(_state, _packet: Packet) {} },
  upon: { deliver: ({ indicate }, packet) => indicate(packet) },
  on: {
    *broadcast({ send, nodes }, packet: Packet) {
      send(nodes).deliver(packet);
    },
  },
});

/** If a running member delivers a message, all do, because each relays the messages that are new to it. */
export const reliable = protocol({
  name: 'reliable',
  uses: { bestEffort },
  indicates: (messages: Message[]) => messages,
  init: () => ({ sent: [] as Message[], seen: new Map<string, Message>() }),
  reads: { sent: (state) => state.sent },
  writes: {
    stamp: ({ sent }, value: number, { self }) => (sent[sent.length] = { from: self, index: sent.length, value }),
    see({ seen }, { messages, needsAll }: Packet): Message[] {
      const fresh = messages.filter(({ from, index }) => !seen.has(`${from}/${index}`));
      for (const message of fresh) seen.set(`${message.from}/${message.index}`, message);
      return needsAll ? [...seen.values()] : fresh;
    },
  },
  upon: {
    stamp: ({ bestEffort }, _, { result }) => bestEffort.broadcast({ messages: [result] }),
    *bestEffort({ local, bestEffort, indicate }, packet) {
      const messages = yield* local.see(packet);
      if (messages.length === 0) return;
      indicate(messages);
      yield* bestEffort.broadcast({ messages });
    },
  },
  *start({ local, bestEffort }) {
    yield* bestEffort.broadcast({ messages: yield* local.sent(), needsAll: true });
  },
  on: { broadcast: ({ local }, value: number) => local.stamp(value) },
});

/** Delivers each sender's messages once, in the order in which it sent them. */
export const fifo = protocol({
  name: 'fifo',
  uses: { reliable },
  indicates: (messages: Message[]) => messages,
  init: () => ({ next: new Map<string, number>(), early: [] as Message[], delivered: [] as number[] }),
  reads: { delivered: (state) => state.delivered },
  writes: {
    order(state, messages: Message[]): Message[] {
      const { next, delivered } = state;
      const sorted = [...state.early, ...messages].sort((a, b) => a.index - b.index);
      const due = sorted.filter(({ from, index }) => index === (next.get(from) ?? 0) && next.set(from, index + 1));
      state.early = sorted.filter(({ from, index }) => index > (next.get(from) ?? 0));
      for (const { value } of due) delivered.push(value);
      return due;
    },
  },
  upon: {
    *reliable({ local, indicate }, messages) {
      const due = yield* local.order(messages);
      if (due.length > 0) indicate(due);
    },
  },
  on: { add: ({ reliable }, value: number) => reliable.broadcast(value), read: ({ local }) => local.delivered() },
});

export const Fifo = defineProtocol(import.meta, 'Fifo', fifo);
