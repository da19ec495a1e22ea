// One process of race.py, bulk.py or job_set.py, for either Node.js library. See race_driver.py.
const assert = require("assert");
const readline = require("readline");

const DELAY_MS = 900000, CONCURRENCY = 100, BULK_JOBS = 1000, BULK_CALLS = 2;
const FOLLOW_UP = "orders/done";

const dataOf = id => ({id, text: "x".repeat(64)});

function* itemsOf(count) {
  for (let id = 0; id < count; id++) yield {topic: "orders/mail", data: dataOf(id)};
}

async function avocet({port, username, password}) {
  const {connect} = require("../../clients/node");
  const client = await connect(`mqtt://127.0.0.1:${port}`, {username, password});
  return {
    schedule: async (id, data) => assert.equal("accepted",
      await client.schedule(`order-${id}`, `orders/${id}/close`, data, {delay: DELAY_MS})),
    pay: async (id, data) => assert.equal("accepted",
      await client.settle(`order-${id}`, `orders/${id}/paid`, data, {dedupId: `payment-${id}`})),
    work: handler => client.work("orders/+/+", handler, {concurrency: CONCURRENCY}),
    async declare() {
      const worker = client.worker("orders/mail", () => {});
      await worker.ready();
      await worker.stop();
    },
    bulk: async count =>
      (await client.enqueueMany(itemsOf(count))).filter(result => result === "accepted").length,
    workOnSets: followUp => Promise.all([
      client.work("orders/mail", () => {}, {concurrency: CONCURRENCY}),
      client.work(FOLLOW_UP, followUp)]),
    addSet: async (name, size) => assert.equal("pending",
      await client.enqueueSet(name, itemsOf(size), {then: {topic: FOLLOW_UP}, deadline: "1h", size})),
    cancelSet: async name => assert.equal("cancelled", await client.cancel(name, FOLLOW_UP)),
  };
}

async function bullmq({port, password}) {
  const {FlowProducer, Queue, Worker} = require("bullmq");
  const connection = {host: "127.0.0.1", port, password};
  const queue = new Queue("orders", {connection});
  await queue.waitUntilReady();
  return {
    schedule: (id, data) =>
      queue.add("close", data, {jobId: `order-${id}`, delay: DELAY_MS, removeOnComplete: true}),
    pay: async (id, data) => {
      assert.equal(await queue.remove(`order-${id}`), 1);
      await queue.add("paid", data, {jobId: `payment-${id}`, removeOnComplete: true});
    },
    work: handler =>
      new Worker("orders", handler, {connection, concurrency: CONCURRENCY}).waitUntilReady(),
    declare() {},
    async bulk(count) {
      let nextId = 0, stored = 0;
      await Promise.all(Array.from({length: BULK_CALLS}, async () => {
        while (nextId < count) {
          const jobs = Array.from({length: Math.min(BULK_JOBS, count - nextId)},
            () => ({name: "mail", data: dataOf(nextId++)}));
          const {length} = await queue.addBulk(jobs);
          stored += length;
        }
      }));
      return stored;
    },
    workOnSets: followUp => Promise.all([
      new Worker("orders", async () => {}, {connection, concurrency: CONCURRENCY}).waitUntilReady(),
      new Worker("done", followUp, {connection}).waitUntilReady()]),
    addSet: (name, size) => new FlowProducer({connection}).add({
      name, queueName: "done", children: Array.from(itemsOf(size),
        ({data}) => ({name: "mail", queueName: "orders", data, opts: {removeOnComplete: true}})),
    }),
  };
}

async function main() {
  const consumed = new Set();
  let shop, nextId = 0, followUps = 0;
  const commands = {
    connect: async task => void (shop = await {avocet, bullmq}[task.system](task)),
    work: async () => void await shop.work(async job => void consumed.add(job.data.id)),
    consumed: () => consumed.size,
    declare: () => shop.declare(),
    bulk: ({jobs}) => shop.bulk(jobs),
    workOnSets: async () => void await shop.workOnSets(async () => void followUps++),
    addSet: async ({name, jobs}) => void await shop.addSet(name, jobs),
    cancelSet: ({name}) => shop.cancelSet(name),
    followUps: () => followUps,
    async produce({seconds, calls, pays}) {
      const firstId = nextId, endMs = Date.now() + 1000 * seconds;
      await Promise.all(Array.from({length: calls}, async () => {
        while (Date.now() < endMs) {
          const data = dataOf(nextId++);
          await shop.schedule(data.id, data);
          if (pays) await shop.pay(data.id, data);
        }
      }));
      return nextId - firstId;
    },
  };
  for await (const line of readline.createInterface({input: process.stdin})) {
    const [command, task] = JSON.parse(line);
    console.log(String(await commands[command](task) || 0));
  }
}

main().then(() => process.exit());
