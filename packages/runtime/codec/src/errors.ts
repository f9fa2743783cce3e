/** The source of this package's entries in the error reference. */

/** The error codes of `@troupe/codec`, each with its meaning and remedy. */
export const CODEC_ERRORS = {
  TROUPE_VALUE_REFUSED:
    'The value cannot be copied faithfully, so it was not sent. `data.path` locates the part that was rejected. Remove that part or convert it to plain data.',
  TROUPE_FRAME_MALFORMED:
    'The received bytes are not a valid frame of this stream, and the frame was dropped. If later frames are rejected too, have the sender call `Encoder.reset()`.',
  TROUPE_CODEC_REENTERED:
    'A getter or a reference hook sent a value while another value was being copied or encoded. Compute such properties before sending.',
} as const;
