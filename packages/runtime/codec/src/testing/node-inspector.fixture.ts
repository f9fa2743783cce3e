/** The inspector of a production host. */

import * as util from 'node:util';
import { isStringOneByteRepresentation, setFlagsFromString } from 'node:v8';
import { type ValueInspector, valueInspector } from '../values/inspector.ts';

export const nodeInspector: ValueInspector = valueInspector(
  util,
  setFlagsFromString,
  () => isStringOneByteRepresentation,
);
