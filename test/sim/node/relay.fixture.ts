/** A relay between two processes. Release 0.3.0 recorded `relay.schedule`, so this file must not change. */
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { defineProcessSimulation } from 'troupe/sim';

const statusOf = (request: Promise<Response>) =>
  request.then(
    ({ status }) => status,
    () => 503,
  );

export default defineProcessSimulation({
  name: 'relay',
  faults: { processes: { gapMax: 200, lengthMax: 200 } },
  processes: {
    back: () =>
      createServer((_, response) => void readFile(import.meta.filename).then(() => response.end())).listen(80),
    front: () =>
      createServer(async (_, response) => response.writeHead(await statusOf(fetch('http://back'))).end()).listen(80),
  },
  async run(world) {
    for (let request = 0; request < 6; request++) {
      await world.sleep(100);
      if ((await statusOf(world.fetch('http://front'))) === 200) world.completed();
      if (request === 1) {
        world.kill('back', { powerLoss: true });
        await world.start('back');
      }
    }
  },
});
