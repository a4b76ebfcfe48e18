// Plain gRPC with etcd's messages, as generated clients in any language speak it.
const path = require('path');
const grpc = require('@grpc/grpc-js');
const loader = require('@grpc/proto-loader');

const protos = path.join(__dirname, '../../node/RaftKv.Contracts.Etcd/Protos');
const definition = loader.loadSync('etcd/rpc.proto', { includeDirs: [protos], keepCase: true, longs: String, bytes: String, enums: String });
const { KV } = grpc.loadPackageDefinition(definition).etcdserverpb;
const client = new KV(process.argv[2].replace('http://', ''), grpc.credentials.createInsecure());
const bytes = text => Buffer.from(text);

function call(method, request) {
  return new Promise(resolve => client[method](request, (error, answer) => {
    if (answer?.header) answer.header = { revision: answer.header.revision };
    console.log(method, JSON.stringify(error ? { code: error.code, details: error.details } : answer));
    resolve();
  }));
}

async function main() {
  await call('Put', { key: bytes('raw'), value: bytes('1') });
  await call('Put', { key: bytes('raw'), value: bytes('2'), prev_kv: true });
  await call('Put', { value: bytes('no key') });
  await call('Put', { key: bytes('raw'), value: bytes('x'), lease: 5 });
  await call('Range', { key: bytes('raw') });
  await call('Range', { key: bytes('raw'), revision: 1000 });
  await call('Range', { key: bytes('\0'), range_end: bytes('\0'), count_only: true });
  await call('Txn', { success: Array(200).fill({ request_range: { key: bytes('raw') } }) });
  await call('Txn', { success: [{ request_put: { key: bytes('d') } }, { request_put: { key: bytes('d') } }] });
  await call('Put', { key: bytes('large'), value: Buffer.alloc(1_600_000) });
  await call('Put', { key: bytes('large'), value: Buffer.alloc(1_500_000) });
  await call('DeleteRange', { key: bytes('\0'), range_end: bytes('\0') });
  client.close();
}

main();
