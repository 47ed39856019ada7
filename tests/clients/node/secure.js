'use strict';
// The steps of pure.js over Node's TLS. Neither Node client has an option for TLS, so the socket is replaced.
const fs = require('node:fs');
const net = require('node:net');
const tls = require('node:tls');

const [ca, cert, key] = ['ca.pem', 'alice.crt', 'alice.key']
  .map((name) => fs.readFileSync(`${process.env.ZK_FILES}/${name}`));
const plain = net.connect;
// The client passes an object; the relay, which carries the encrypted bytes, a port and a host.
net.connect = (to, host) => (host ? plain(to, host) : tls.connect({ ...to, ca, cert, key }));
require('./pure.js');
