// A lock. Run it twice: the second process waits for the first.
//
//   node lock.js localhost:2181
const { CreateMode } = require('node-zookeeper-client');
const { connect, enter, missing, watch } = require('./session');

// Waits for the lock, and returns the znode whose removal releases it. The lowest sequence number
// holds the lock. Each waiter watches only its predecessor, so a release wakes one process.
async function acquire(zk, path) {
  await zk.mkdirp(path);
  const mine = await zk.create(`${path}/lock-`, CreateMode.EPHEMERAL_SEQUENTIAL);
  for (;;) {
    const line = (await zk.getChildren(path)).map((name) => `${path}/${name}`).sort();
    const place = line.indexOf(mine);
    if (place < 0) throw new Error(`${mine} was deleted`);
    if (place === 0) return mine;
    const { watcher, fired } = watch();
    if ((await zk.getData(line[place - 1], watcher).catch(missing)) !== null) await fired;
  }
}

async function main(servers) {
  const zk = await connect(servers, { exclusive: true });
  console.log('waiting for the lock');
  const held = await acquire(zk, '/examples/node/lock');
  console.log('holding the lock; press Enter to release it');
  await enter();
  await zk.remove(held);
  console.log('released');
  zk.close();
}

module.exports = { acquire };
if (require.main === module) main(...process.argv.slice(2));
