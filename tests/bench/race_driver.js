// One process of race.py, for either Node.js library. race_driver.py describes the protocol.
const assert = require("assert");
const readline = require("readline");

const DELAY_MS = 900000, CONCURRENCY = 100;

async function avocet({port, username, password}) {
  const {connect} = require("../../clients/node");
  const client = await connect(`mqtt://127.0.0.1:${port}`, {username, password});
  return {
    schedule: async (id, data) => assert.equal("accepted",
      await client.schedule(`order-${id}`, `orders/${id}/close`, data, {delay: DELAY_MS})),
    pay: async (id, data) => assert.equal("accepted",
      await client.settle(`order-${id}`, `orders/${id}/paid`, data, {dedupId: `payment-${id}`})),
    work: handler => client.work("orders/+/+", handler, {concurrency: CONCURRENCY}),
  };
}

async function bullmq({port, password}) {
  const {Queue, Worker} = require("bullmq");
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
  };
}

async function main() {
  const consumed = new Set();
  let shop, nextId = 0;
  const commands = {
    connect: async task => void (shop = await {avocet, bullmq}[task.system](task)),
    work: async () => void await shop.work(async job => void consumed.add(job.data.id)),
    consumed: () => consumed.size,
    async produce({seconds, calls, pays}) {
      const firstId = nextId, endMs = Date.now() + 1000 * seconds;
      await Promise.all(Array.from({length: calls}, async () => {
        while (Date.now() < endMs) {
          const data = {id: nextId++, text: "x".repeat(64)};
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
