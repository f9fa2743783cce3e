/** The founding of groups, their records, and changes of their members. */
import { kitSimulation } from '../kit-model.ts';
import { foundInCluster } from './cluster-founding.ts';
import { keepRecordsInCluster } from './cluster-records.ts';
import { changeOwnMember, inviteMember } from './member-changes.ts';
import { checkOptions, findGroups, startUnlisted } from './placements.ts';
import { interruptKeeper, receiveReports } from './single-keeper.ts';
import { foundOnThreads } from './thread-founding.ts';
import { keepRecordsOnThreads } from './thread-records.ts';

export default kitSimulation('model:groups', {
  'a group is founded on threads': [foundOnThreads, 18],
  'a group is founded in a cluster': [foundInCluster, 5],
  'records are kept on threads': [keepRecordsOnThreads, 5],
  'records are kept in a cluster': [keepRecordsInCluster, 4],
  'reports arrive in any order': [receiveReports, 20],
  'a keeper is interrupted': [interruptKeeper, 6],
  'a member is changed': [changeOwnMember, 15],
  'a member is invited': [inviteMember, 3],
  'an unlisted process starts': [startUnlisted, 6],
  'members are found': [findGroups, 2],
  'options are checked': [checkOptions, 14],
});
