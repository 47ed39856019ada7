// A configuration that follows its znode. Change it with zkctl while this runs.
//
//   node config.js localhost:2181
//   zkctl create -p /examples/node/config blue
const { connect, missing, watch } = require('./session');

const PATH = '/examples/node/config';

async function main(servers) {
  const zk = await connect(servers);
  for (;;) {
    // A watch fires once. Setting it before the read means that no change is missed.
    const { watcher, fired } = watch();
    await zk.exists(PATH, watcher);
    const data = await zk.getData(PATH).catch(missing);
    console.log(data === null ? 'config is not set' : `config: ${data ?? ''}`);
    await fired;
  }
}

main(...process.argv.slice(2));
