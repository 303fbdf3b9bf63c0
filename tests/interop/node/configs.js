// Real configuration clients that carry out commands from standard input. See tests/interop/witness/configs.py.
'use strict';

const readline = require('node:readline');
// NacosConfigClient only wraps this class. All such wrappers on a host share the first one's client, and so its
// namespace, through the port 7777.
const { DataClient } = require('nacos');

const [port, group] = process.argv.slice(2);
const clients = new Map();

function clientOf(namespace) {
  if (!clients.has(namespace)) {
    const client = new DataClient({ serverAddr: `127.0.0.1:${port}`, ...(namespace && { namespace }) });
    // If a long poll fails while the server is down, the client emits an `error` event.
    client.on('error', error => console.error(error.message));
    clients.set(namespace, client);
  }
  return clients.get(namespace);
}

async function obey(namespace, command, { dataId, text }) {
  const client = clientOf(namespace);
  switch (command) {
    case 'read':
      return client.getConfig(dataId, group);
    case 'publish':
      return client.publishSingle(dataId, group, text);
    case 'remove':
      return client.remove(dataId, group);
    default:
      // The client first calls a listener with the present text. The long poll only begins after that.
      return new Promise(resolve => client.subscribe({ dataId, group }, told => {
        show({ notified: [namespace, dataId, told] });
        resolve(true);
      }));
  }
}

function show(message) {
  console.log(JSON.stringify(message));
}

async function main() {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [namespace, command, ...argument] = line.split(' ');
    try {
      show({ result: await obey(namespace, command, JSON.parse(argument.join(' '))) });
    } catch (error) {
      show({ error: error.message });
    }
  }
  process.exit(0);
}

main();
