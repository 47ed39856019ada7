// A queue that workers share. Each job goes to one worker, and is lost if that worker dies.
//
//   node queue.js localhost:2181 work
//   node queue.js localhost:2181 put first second third
const { CreateMode } = require('node-zookeeper-client');
const { connect, missing, watch } = require('./session');

const PATH = '/examples/node/queue';

// The job belongs to the worker whose removal succeeds.
async function take(zk, path) {
  const job = await zk.getData(path);
  await zk.remove(path);
  return job;
}

async function main(servers, command, ...jobs) {
  const zk = await connect(servers);
  await zk.mkdirp(PATH);
  if (command === 'put') {
    for (const job of jobs) {
      await zk.create(`${PATH}/job-`, Buffer.from(job), CreateMode.PERSISTENT_SEQUENTIAL);
    }
    return zk.close();
  }
  console.log('waiting for jobs');
  for (;;) {
    const { watcher, fired } = watch();
    for (const name of (await zk.getChildren(PATH, watcher)).sort()) {
      const job = await take(zk, `${PATH}/${name}`).catch(missing);
      if (job !== null) console.log(`working on ${job}`);
    }
    await fired;
  }
}

main(...process.argv.slice(2));
