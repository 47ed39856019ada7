// Leader election: the leader is the holder of a lock. Run it with several names, and kill the
// leader: the next candidate takes over.
//
//   node election.js localhost:2181 ann
const { acquire } = require('./lock');
const { connect, enter } = require('./session');

async function main(servers, name) {
  const zk = await connect(servers, { exclusive: true });
  console.log(`${name} is a candidate`);
  const leadership = await acquire(zk, '/examples/node/election');
  console.log(`${name} leads; press Enter to resign`);
  await enter();
  await zk.remove(leadership);
  console.log(`${name} has resigned`);
  zk.close();
}

main(...process.argv.slice(2));
