/** The error codes of the shared-memory ring, each with its cause and remedy. */
export const RING_ERRORS = {
  TROUPE_FRAME_TOO_LARGE:
    'A frame exceeds the size limit of a ring that has no out-of-band channel. Give the ring one, as rings between nodes always have.',
  TROUPE_FRAME_FIELD_INVALID:
    'A frame header field is out of range. Use a type of 1–255, a kind of 0–65535, unsigned 32-bit integers for target, sender and correlation, and a finite non-negative deadline.',
  TROUPE_FRAME_TRANSFER_REFUSED:
    'An ArrayBuffer could not be transferred because it was already moved, or belongs to WebAssembly or to the Node.js Buffer pool. Move each buffer only once, and send a copy of such memory.',
  TROUPE_RING_OPTION_INVALID:
    'An option of a ring, doorbell or pump is out of range. Use a value in the range that the message gives.',
  TROUPE_RING_MEMORY_INVALID:
    'The ring memory was not created by createRingMemory, or has been overwritten. Create it with that function and pass it on unchanged.',
  TROUPE_RING_MISUSED:
    'A ring was used incorrectly. A sink may hold frames only in a redelivering ring, and must not call drain() from within drain().',
} as const;
