import { cost, rate, type Workload } from './workload.ts';

/** The pause before a round trip to a sleeping receiver. It is much longer than any subject spins. */
export const ASLEEP_PAUSE_MILLISECONDS = 2;

function asks(inFlight: number): Workload {
  const name = `ask-${inFlight}`;
  return {
    name,
    about: `Awaited requests to an actor on another thread, with ${inFlight} in flight.`,
    results: [rate(name, 'asks/s')],
    count: 1_000_000,
    limit: 'limit:msgpackr-ring',
  };
}

function realAsks(name: string, values: string): Workload {
  return {
    name,
    about: `Requests that carry ${values} of the checkout's dependencies to another thread, with 16 in flight.`,
    results: [rate(name, 'asks/s')],
    count: 200_000,
    warmsAfter: 50_000,
  };
}

/** Two threads. */
export const THREADS: readonly Workload[] = [
  {
    name: 'counting-small',
    about: 'A producer sends { type, id, n } messages to a counter on another thread, then asks for the count.',
    results: [rate('counting-small', 'messages/s')],
    count: 2_000_000,
    limit: 'limit:msgpackr-ring',
  },
  {
    name: 'counting-with-ref',
    about: "The messages of counting-small with the producer's ref in a field replyTo.",
    results: [rate('counting-with-ref', 'messages/s')],
    count: 1_000_000,
  },
  {
    name: 'counting-realistic',
    about: 'A producer sends AppendEntries messages with two entries to a counter on another thread.',
    results: [rate('counting-realistic', 'messages/s')],
    count: 1_000_000,
    limit: 'limit:msgpackr-ring',
  },
  {
    name: 'counting-realistic-cold',
    about: 'The first 100,000 messages of counting-realistic in a fresh process, without a warm-up.',
    results: [rate('counting-realistic-cold', 'messages/s')],
    count: 100_000,
    fixed: true,
  },
  {
    name: 'ping-pong',
    about: 'Sends one message at a time to another thread and back, without pausing.',
    results: [rate('ping-pong', 'round trips/s')],
    count: 500_000,
    limit: 'limit:spin-ring',
  },
  {
    name: 'ping-pong-latency',
    about: 'The latency of individual round trips to another thread, without pausing.',
    results: [cost('ping-pong-p50', 'µs'), cost('ping-pong-p99', 'µs')],
    count: 100_000,
    limit: 'limit:spin-ring',
  },
  {
    name: 'ping-pong-asleep',
    about: `The latency of round trips to a sleeping receiver, ${ASLEEP_PAUSE_MILLISECONDS} ms apart. The pauses are not counted. The warm-up uses shorter pauses.`,
    results: [
      rate('ping-pong-asleep', 'round trips/s'),
      cost('ping-pong-asleep-p50', 'µs'),
      cost('ping-pong-asleep-p99', 'µs'),
    ],
    count: 60,
    fixed: true,
    warmsAfter: 15_000,
  },
  {
    name: 'timer-under-flood',
    about: 'The actual duration of a 1 ms timer on a thread that is flooded with small messages.',
    results: [cost('timer-under-flood-p50', 'µs'), cost('timer-under-flood-p99', 'µs')],
    count: 200,
    fixed: true,
  },
  asks(1),
  {
    name: 'ask-1-busy',
    about: 'Awaited requests to an actor on another thread, beside two busy processes per CPU core.',
    results: [rate('ask-1-busy', 'asks/s'), cost('ask-1-busy-p50', 'µs'), cost('ask-1-busy-p99', 'µs')],
    count: 100_000,
    warmsAfter: 30_000,
  },
  asks(16),
  asks(256),
  realAsks('real-json', 'the parsed package.json files'),
  realAsks('real-text', 'the READMEs'),
];
