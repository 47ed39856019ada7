// The session of each example: the calls of node-zookeeper-client as promises.
const { once } = require('node:events');
const { promisify } = require('node:util');
const { createClient, Exception } = require('node-zookeeper-client');

const TIMEOUT_MS = 15000;

function lost() {
  console.error('lost the connection');
  process.exit(1);
}

// Returns a connected client. The process exits when the session expires.
//
// A process that holds something exclusive exits earlier, when the connection is lost: it could not
// learn that its session has expired and that another process has taken over.
async function connect(servers, { exclusive = false } = {}) {
  const client = createClient(servers, { sessionTimeout: TIMEOUT_MS });
  client.connect();
  await once(client, 'connected');
  client.on('expired', lost);
  if (exclusive) {
    client.on('disconnected', lost);
    // The library does not notice a server that has gone silent.
    const silence = setTimeout(lost, (client.getSessionTimeout() * 2) / 3).unref();
    setInterval(() => client.exists('/', (error) => error || silence.refresh()), 1000).unref();
  }
  const zk = {
    close() {
      client.off('disconnected', lost);
      client.close();
    },
  };
  for (const call of ['create', 'exists', 'getChildren', 'getData', 'mkdirp', 'remove']) {
    zk[call] = promisify(client[call].bind(client));
  }
  return zk;
}

// Returns a watcher, and a promise that it has fired.
function watch() {
  let watcher;
  const fired = new Promise((resolve) => (watcher = resolve));
  return { watcher, fired };
}

// For catch(): a missing znode yields null, and other errors stay errors.
function missing(error) {
  if (error.code !== Exception.NO_NODE) throw error;
  return null;
}

async function enter() {
  await Promise.race([once(process.stdin.resume(), 'data'), once(process.stdin, 'end')]);
  process.stdin.destroy();
}

module.exports = { connect, enter, missing, watch };
