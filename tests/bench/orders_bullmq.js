// BullMQ's side of orders.py. Reads a task as JSON from standard input, and prints the result.
const fs = require("fs");
const {Queue, Worker} = require("bullmq");

const task = JSON.parse(fs.readFileSync(0));
const connection = {host: "127.0.0.1", port: task.port, password: task.password};
const dueMs = key => 1000 * (task.clock[0] + Math.floor(key / task.clock[1]));

function schedule(queue, key) {
  const timestamp = Date.now();
  return queue.add("close", {key, payload: task.payload}, {
    jobId: `order-${key}`, timestamp, delay: dueMs(key) - timestamp, removeOnComplete: true});
}

function cancel(queue, key) {
  return queue.remove(`order-${key}`);
}

// BullMQ has no call that does both atomically.
async function pay(queue, key) {
  if (await cancel(queue, key) !== 1) throw new Error(`order ${key} is not pending`);
  await queue.add("paid", {key, payload: task.payload},
    {jobId: `payment-${key}`, removeOnComplete: true});
}

async function forAllKeys(operation) {
  const queue = new Queue("orders", {connection});
  await queue.waitUntilReady();
  const keys = task.keys.values();
  const began = Date.now();
  await Promise.all(Array.from({length: task.in_flight}, async () => {
    for (const key of keys) await operation(queue, key);
  }));
  const perSecond = 1000 * task.keys.length / (Date.now() - began);
  await queue.close();
  return {per_s: perSecond};
}

// Returns [key, UNIX time of arrival] for each job.
async function consume() {
  const arrivals = [];
  const worker = new Worker("orders", async job => {
    arrivals.push([job.data.key, Date.now() / 1000]);
  }, {connection, concurrency: 100});
  while (arrivals.length < task.count && Date.now() < 1000 * task.until_s) {
    await new Promise(resolve => setTimeout(resolve, 100));
  }
  await worker.close();
  return arrivals;
}

const done = task.step === "consume" ? consume() : forAllKeys({schedule, cancel, pay}[task.step]);
done.then(result => console.log(JSON.stringify(result)));
