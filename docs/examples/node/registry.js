// A service registry. Each instance is an ephemeral znode, which is deleted when its session ends.
//
//   node registry.js localhost:2181 watch
//   node registry.js localhost:2181 register web1:8080
const { CreateMode } = require('node-zookeeper-client');
const { connect, watch } = require('./session');

const PATH = '/examples/node/registry';

async function main(servers, command, address) {
  const zk = await connect(servers);
  await zk.mkdirp(PATH);
  if (command === 'register') {
    // With the sequence number, a restarted instance does not collide with its old znode.
    await zk.create(`${PATH}/${address}@`, CreateMode.EPHEMERAL_SEQUENTIAL);
    // The open connection keeps the process running.
    return console.log(`registered ${address}`);
  }
  for (;;) {
    const { watcher, fired } = watch();
    const names = await zk.getChildren(PATH, watcher);
    const addresses = new Set(names.map((name) => name.split('@')[0]));
    console.log(`instances: [${[...addresses].sort().join(', ')}]`);
    await fired;
  }
}

main(...process.argv.slice(2));
