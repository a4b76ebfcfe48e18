// The client that most people use from Node.js.
const { on, once } = require('events');
const { Etcd3 } = require('etcd3');

const print = (...values) => console.log(JSON.stringify(values));

async function main() {
  const client = new Etcd3({ hosts: process.argv[2], dialTimeout: 20_000 });
  await client.put('js/a').value('1');
  await client.put('js/b').value(Buffer.from([0, 255]));
  print(await client.get('js/a').string(), await client.get('js/absent').string(), [...(await client.get('js/b').buffer())]);
  print(await client.getAll().prefix('js/').sort('Key', 'Descend').keys(), await client.getAll().prefix('js/').count());
  print(await client.if('js/a', 'Value', '==', '1').then(client.put('js/a').value('2')).else(client.get('js/a')).commit().then(mask));
  print(await client.if('js/a', 'Value', '==', '1').then(client.put('js/a').value('3')).else(client.get('js/a')).commit().then(mask));
  print(await client.delete().key('js/a').exec().then(mask), await client.delete().prefix('js/').exec().then(mask));
  print(await client.namespace('js2/').put('x').value('y').exec().then(mask), await client.getAll().strings());
  await watchLease(client);
  await lockAndElect(client);
  await client.delete().all();
  client.close();
  process.exit(); // A renewal that is answered after revoke() makes this client start a timer of the lease's ttl, and never stop it.
}

async function watchLease(client) {
  const watcher = await client.watch().prefix('js/').withPreviousKV().create();
  const responses = on(watcher, 'data');
  const lease = client.lease(3600);
  await lease.put('js/a').value('1');
  await lease.put('js/b').value('2');
  print((await lease.keepaliveOnce()).TTL);
  await lease.revoke();
  const events = [];
  while (events.length < 4) events.push(...(await responses.next()).value[0].events);
  for (const { type, kv, prev_kv } of events) print(type, `${kv.key}=${kv.value}`, kv.mod_revision, kv.lease !== '0', `${prev_kv?.value}`);
  await watcher.cancel();
}

async function lockAndElect(client) {
  const lock = () => client.lock('js/lock').ttl(3600);
  print(await lock().do(() => lock().acquire().catch(error => error.constructor.name)), await lock().do(() => 'free again'));

  const election = client.election('js', 3600);
  const first = await election.campaign('first').wait();
  const observer = await election.observe();
  const queue = await client.watch().prefix('election/').create();
  const second = election.campaign('second');
  const elected = second.wait();
  await once(queue, 'put');
  print(observer.leader());
  print(await Promise.all([once(observer, 'change'), first.proclaim('news')]));
  print(await Promise.all([once(observer, 'change'), first.resign()]));
  await elected;
  await Promise.all([observer.cancel(), queue.cancel()]);
  await second.resign();
}

/** Ids and terms are each server's own. */
function mask(answer) {
  return JSON.parse(JSON.stringify(answer, (name, value) => (['cluster_id', 'member_id', 'raft_term'].includes(name) ? undefined : value)));
}

main().catch(error => {
  console.error(error);
  process.exit(1);
});
