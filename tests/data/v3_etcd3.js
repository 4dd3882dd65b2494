// What a program does with etcd3, the library for Node.js. Each step that does not hold ends it with
// a stack trace.
//
// Arguments: the URLs of the members with commas, and with TLS the files of the authority, of the
// certificate and of its key.

'use strict';

const assert = require('assert');
const { once } = require('events');
const fs = require('fs');
const tls = require('tls');
const { Etcd3 } = require('etcd3');

// grpc-js 1.14 passes an address as the server name, which Node.js 26 refuses. The host is still verified.
const { connect } = tls;
tls.connect = ({ servername, ...options }, ...more) => connect(options, ...more);

const [hosts, ...files] = process.argv.slice(2);
const [rootCertificate, certChain, privateKey] = files.map(file => fs.readFileSync(file));
const credentials = rootCertificate && { rootCertificate, certChain, privateKey };

const clients = [];
function client(more) {
  clients.push(new Etcd3({ hosts: hosts.split(','), credentials, ...more }));
  return clients[clients.length - 1];
}

async function keys(c) {
  assert.strictEqual(await c.get('app/a'), null);
  await c.put('app/a').value('1');
  await c.put('app/b').value(2);
  assert.strictEqual(await c.get('app/a').string(), '1');
  assert.strictEqual(await c.get('app/b').number(), 2);
  assert.deepStrictEqual(await c.getAll().prefix('app/').strings(), { 'app/a': '1', 'app/b': '2' });
  assert.deepStrictEqual(await c.getAll().prefix('app/').sort('Key', 'Descend').limit(1).keys(), ['app/b']);
  assert.strictEqual(await c.getAll().prefix('app/').count(), 2);
  const before = await c.put('app/a').value('3').getPrevious();
  assert.strictEqual(before.value.toString(), '1');
  assert.strictEqual(await c.get('app/a').revision(before.mod_revision).string(), '1');
  assert.strictEqual((await c.delete().prefix('app/')).deleted, '2');
}

async function transactions(c) {
  await c.put('t').value('1');
  const done = await c.if('t', 'Value', '==', '1').and('none', 'Create', '==', 0)
    .then(c.put('t').value('2'), c.get('t')).else(c.get('t')).commit();
  assert(done.succeeded);
  assert.strictEqual(done.responses[1].response_range.kvs[0].value.toString(), '2');
  const refused = await c.if('t', 'Version', '>', 5).then(c.delete().key('t')).else(c.get('t')).commit();
  assert(!refused.succeeded && refused.responses.length === 1);
  // Everybody adds one, and no addition gets lost.
  await c.put('counter').value(0);
  await Promise.all(Array.from({ length: 5 }, () => c.stm({ retries: 100 }).transact(async tx => {
    await tx.put('counter').value(await tx.get('counter').number() + 1);
  })));
  assert.strictEqual(await c.get('counter').number(), 5);
}

async function watches(c) {
  const begun = (await c.put('w/a').value('0')).header.revision;
  await c.put('w/a').value('1');
  const seen = [];
  const watcher = await c.watch().prefix('w/').startRevision(begun).withPreviousKV().create();
  const all = new Promise(resolve => {
    watcher.on('put', kv => seen.push(`${kv.key}=${kv.value}`));
    watcher.on('delete', (kv, previous) => resolve(`${kv.key} was ${previous.value}`));
  });
  await c.put('w/b').value('2');
  await c.delete().key('w/a');
  assert.strictEqual(await all, 'w/a was 1');
  assert.deepStrictEqual(seen, ['w/a=0', 'w/a=1', 'w/b=2']);
  const other = await c.watch().key('w/b').only('delete').create();
  await watcher.cancel();
  const gone = once(other, 'delete');
  await c.put('w/b').value('3');
  await c.delete().key('w/b');
  await gone;
  assert.strictEqual(seen.length, 3);
  await other.cancel();
  // The past is gone, for a member that has heard of it.
  const { header } = await c.put('w/a').value('4');
  await c.kv.compact({ revision: header.revision, physical: true });
  for (let refused = false; !refused;) {
    const late = c.watch().key('w/a').startRevision(begun).watcher();
    refused = await new Promise((resolve, reject) => {
      late.on('put', () => resolve(false));
      late.on('error', ({ message }) =>
        /Watcher canceled/.test(message) ? resolve(true) : reject(new Error(message)));
    });
    if (!refused) await late.cancel();
  }
}

async function leases(c) {
  const lease = c.lease(60);
  await lease.put('l/a').value('1');
  assert.strictEqual((await lease.keepaliveOnce()).TTL, '60');
  await lease.revoke();
  assert.strictEqual(await c.get('l/a'), null);
  // The library renews this one by itself, even on a busy machine.
  const short = c.lease(5);
  short.on('lost', error => { throw error; });
  await short.put('l/b').value('1');
  for (let renewed = 0; renewed < 4; renewed++) await once(short, 'keepaliveSucceeded');
  assert.strictEqual(await c.get('l/b').string(), '1');
  const gone = once(await c.watch().key('l/b').only('delete').create(), 'delete');
  short.release();
  await gone;
}

async function locks(c) {
  let held = 0;
  let turns = 0;
  const turn = async () => {
    for (;;) {
      try {
        return await c.lock('the-lock').ttl(60).do(async () => {
          assert.strictEqual(++held, 1);
          await c.get('nothing');
          turns++;
          held--;
        });
      } catch (error) {
        if (error.constructor.name !== 'EtcdLockFailedError') throw error;
      }
    }
  };
  await Promise.all([turn(), turn(), turn()]);
  assert.strictEqual(turns, 3);
}

async function elections(c) {
  const election = c.election('the-election', 60);
  const first = await election.campaign('first').wait();
  const observer = await election.observe();
  const second = election.campaign('second');
  const won = second.wait();
  await once(second, '_isWaiting');
  assert.strictEqual(await election.leader(), 'first');
  const proclaimed = once(observer, 'change');
  await first.proclaim('still first');
  assert.deepStrictEqual(await proclaimed, ['still first']);
  await first.resign();
  await won;
  assert.strictEqual(await election.leader(), 'second');
  await second.resign();
  await observer.cancel();
}

async function cluster(c) {
  const { members } = await c.cluster.memberList({});
  assert.strictEqual(members.length, hosts.split(',').length);
  const status = await c.maintenance.status();
  assert(members.some(member => member.ID === status.leader), JSON.stringify(status));
  assert(status.version.startsWith('3.'), status.version);
}

async function users(c) {
  const root = await c.role('root').create();
  const reader = await c.role('reader').create();
  await reader.grant({ permission: 'Read', range: c.range({ prefix: 'open/' }) });
  for (const [name, role] of [['root', root], ['bob', reader]]) {
    await c.user(name).create('pw');
    await c.user(name).addRole(role);
  }
  assert.deepStrictEqual((await c.getUsers()).map(user => user.name).sort(), ['bob', 'root']);
  assert.strictEqual((await reader.permissions()).length, 1);
  await c.put('open/x').value('1');
  await c.auth.authEnable();
  const [admin, bob, bad] = [['root', 'pw'], ['bob', 'pw'], ['bob', 'bad']]
    .map(([username, password]) => client({ auth: { username, password } }));
  try {
    assert.strictEqual(await bob.get('open/x').string(), '1');
    await assert.rejects(bob.put('open/x').value('2'), { name: 'Error', message: /permission denied/ });
    await assert.rejects(bad.get('open/x').string(), /authentication failed/);
    // With TLS, the name in the certificate counts, and there is no such user.
    const why = credentials ? /permission denied/ : /user name is empty/;
    await assert.rejects(c.get('open/x').string(), why);
  } finally {
    await admin.auth.authDisable();
  }
}

(async () => {
  for (const part of [keys, transactions, watches, leases, locks, elections, cluster, users]) {
    if (process.env.VERBOSE) console.error(part.name);
    await part(client());
  }
  clients.forEach(each => each.close());
  console.log('all of it holds');
  // Open watches would keep the process alive.
  process.exit(0);
})().catch(error => {
  console.error(error);
  process.exit(1);
});
