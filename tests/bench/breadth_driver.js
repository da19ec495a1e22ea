// The Node.js library in breadth.py. See breadth_driver.py.
const assert = require("assert");
const {once} = require("events");
const {connect} = require("../../clients/node");

const DATA = "x".repeat(62), CALLS = 1000, CONCURRENCY = 100, BATCH = 500;

const [url, command, name, count] = process.argv.slice(2);
const topic = `orders/${name}`;
const names = Array.from({length: count}, (_, key) => `${name}-${String(key).padStart(8, "0")}`);
const items = names.map(() => ({topic, data: DATA}));

async function forEach(call, expected) {
  for (let first = 0; first < names.length; first += CALLS) {
    for (const outcome of await Promise.all(names.slice(first, first + CALLS).map(call))) {
      assert.equal(outcome, expected);
    }
  }
}

function consume(start) {
  let left = names.length;
  return new Promise((resolve, reject) =>
    start(handled => void ((left -= handled) <= 0 && resolve())).catch(reject));
}

async function main() {
  const client = await connect(url, {username: "shop", password: "shop-password"});
  const options = {concurrency: CONCURRENCY};
  const commands = {
    enqueue: () => client.enqueueMany(items),
    set: () => client.enqueueSet(name, items, {then: {topic: `done/${name}`}, deadline: "1h"}),
    work: () => consume(note => client.work(topic, () => note(1), options)),
    keep: () => consume(note =>
      client.work(topic, job => job.keepResult(DATA).then(() => note(1)), options)),
    batch: () => consume(note => client.workBatch(topic, jobs => note(jobs.length), {size: BATCH})),
    result: () =>
      forEach(async item => (await client.result(`results/${item.replace("-", "/")}`)).data, DATA),
    schedule: () =>
      client.scheduleMany(names.map(item => ({name: item, topic, data: DATA, delay: "1h"}))),
    settle: () => forEach(item => client.settle(item, topic, DATA, {dedupId: item}), "accepted"),
    cancel: () => forEach(item => client.cancel(item, topic), "cancelled"),
  };
  console.log("ready");
  await once(process.stdin, "data");
  await commands[command]();
  console.log("done");
  await once(process.stdin, "end");
  await client.close();
}

main();
