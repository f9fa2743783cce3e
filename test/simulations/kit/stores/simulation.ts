/** The directories, volumes, logs, tables and backups of the service kit. */
import { kitSimulation } from '../kit-model.ts';
import { backUpAndOpen } from './backups.ts';
import { restoreCounters } from './counters.ts';
import { prepareDirectories } from './directories.ts';
import { useRecordLog, useSnapshotLog } from './logs.ts';
import { createVolumes, writeToVolume } from './member-volumes.ts';
import { useTable } from './tables.ts';

export default kitSimulation('model:volumes', {
  'a record log is used': [useRecordLog, 4],
  'a snapshot log is used': [useSnapshotLog, 3],
  'volumes are created': [createVolumes, 2],
  'a member writes to its volume': [writeToVolume, 2],
  'a service is backed up': [backUpAndOpen, 5],
  'counters are restored': [restoreCounters, 2],
  'a service starts in a directory': [prepareDirectories, 24],
  'a table is used': [useTable, 3],
});
