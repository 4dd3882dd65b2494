// Makes calls with grpc-js. tests/failover/program.rs describes the input and the output.
const grpc = require('@grpc/grpc-js');
const readline = require('readline');

// The key is the first field of both PutRequest and RangeRequest.
const REQUEST = Buffer.from('\x0a\x03key');
const METHODS = { put: '/etcdserverpb.KV/Put', get: '/etcdserverpb.KV/Range' };
const identity = bytes => bytes;
const kept = new Map();

function connect(policy, endpoints) {
  return new grpc.Client(`ipv4:${endpoints}`, grpc.credentials.createInsecure(), {
    'grpc.service_config': JSON.stringify({ loadBalancingConfig: [{ [policy]: {} }] }),
    // Otherwise, a new client would share the connections of the others.
    'grpc.use_local_subchannel_pool': 1,
  });
}

readline.createInterface({ input: process.stdin }).on('line', line => {
  const [id, policy, lifetime, operation, seconds, endpoints] = line.split(' ');
  const key = [policy, lifetime, endpoints].join();
  const client = kept.get(key) ?? connect(policy, endpoints);
  if (lifetime === 'kept') kept.set(key, client);
  const options = { deadline: Date.now() + 1000 * seconds };
  client.makeUnaryRequest(METHODS[operation], identity, identity, REQUEST, options, error => {
    console.log(id, error ? error.message.replaceAll('\n', ' ') : 'ok');
    if (lifetime === 'new') client.close();
  });
}).on('close', () => process.exit());
