// The client's side of node_worker.py. Reads a task as JSON from standard input.
const assert = require("assert");

const {system, port, username, password, jobs, concurrency} =
  JSON.parse(require("fs").readFileSync(0));

async function avocet() {
  const {connect} = require("../../clients/node");
  const client = await connect(`mqtt://127.0.0.1:${port}`, {username, password});
  return {
    add: data => client.enqueue("orders/mail", data),
    work: handler => client.work("orders/mail", handler, {concurrency}),
    close: () => client.close(),
  };
}

async function bullmq() {
  const {Queue, Worker} = require("bullmq");
  const connection = {host: "127.0.0.1", port, password};
  const queue = new Queue("mail", {connection});
  let worker;
  return {
    add: data => queue.add("mail", data, {removeOnComplete: true}),
    work: handler => worker = new Worker("mail", handler, {connection, concurrency}),
    close: async () => {
      await worker.close();
      assert.equal(await queue.getJobCountByTypes("waiting", "active", "failed"), 0);
      await queue.close();
    },
  };
}

async function measure(queue) {
  let next = 0, began;
  await Promise.all(Array.from({length: 100}, async () => {
    while (next < jobs) await queue.add({order: next++, text: "x".repeat(64)});
  }));
  const done = new Set();
  await new Promise(resolve => queue.work(async job => {
    began = began || Date.now();
    if (done.add(job.data.order).size === jobs) resolve();
  }));
  await queue.close();
  console.log(JSON.stringify({began_s: began / 1000, ended_s: Date.now() / 1000}));
}

({avocet, bullmq})[system]().then(measure);
