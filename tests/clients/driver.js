/* global Atomics, SharedArrayBuffer */
// Lets library_case.py call the Node.js library. driver.py describes the protocol.
const {AsyncLocalStorage} = require("async_hooks");
const {once} = require("events");
const fs = require("fs");
const readline = require("readline");
const {connect, createJob, decodeBigInts, PermanentError, RetryError} =
  require("../../clients/node");

const print = event => console.log(JSON.stringify(event));
const context = new AsyncLocalStorage();
let client, worker, release;
const released = new Promise(resolve => release = resolve);

const typed = {id: BigInt("9007199254740993"), at: new Date(0)};

const steps = {
  wait: () => released,
  stubborn: () => released,
  block: (job, ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms),
  context: () => context.getStore(),
  throw: (job, text) => { throw new Error(text); },
  odd: () => { throw undefined; },
  fail: (job, text) => { throw new PermanentError(text); },
  retry: (job, delay) => { throw new RetryError("later", {delay}); },
  complete: (job, topic) => job.complete(topic, [], {properties: job.properties}),
  careless: (job, topic) => void job.complete(topic, []),
  enqueue: (job, topic) => client.enqueue(topic, []),
  abandoned: job => job.signal.aborted,
  until_abandoned: ({signal}) => signal.aborted || once(signal, "abort").then(() => true),
  close: () => client.close(),
  stop: () => worker.stop(),
  text: (job, value) => String(value),
};

async function handle(job) {
  print({began: job.topic, attempt: job.attempt, properties: job.properties});
  const results = [];
  for (const [step, argument] of job.data[job.attempt - 1] || []) {
    results.push(await steps[step](job, argument));
  }
  print({ended: job.topic, results});
}

const around = (job, run) => job.properties.forget ||
  context.run(job.properties.traceparent, run).then(
    () => print({hook: "returned"}), error => print({hook: error.message}));

async function unitTest(job) {
  await handle(job);
  return Object.values(job.result);
}

async function call(method, args, given) {
  const options = {};
  for (const [name, value] of Object.entries(given)) {
    options[name.replace(/_(.)/g, (_, letter) => letter.toUpperCase())] = value;
  }
  if (options.at) options.at = new Date(options.at);
  for (const name in options.tls) options.tls[name] = fs.readFileSync(options.tls[name]);
  if (given.around) options.around = around;
  if (given.encode) {
    options.encode = data => "v2" + JSON.stringify(data);
    options.decode = payload => JSON.parse(String(payload).split("v2")[1]);
  }
  if (given.decode) options.decode = decodeBigInts;
  if (given.credentials) {
    options.credentials = async () =>
      ({username: "shop", password: await fs.promises.readFile(given.credentials, "utf8")});
  }
  if (method === "unit_test") return unitTest(createJob(...args, options));
  if (method === "connect") client = await connect(...args, options);
  else if (method === "release") release();
  else if (method === "worker") worker = client.worker(...args, handle, options);
  else if (["status", "ready", "stop"].includes(method)) return worker[method](...args);
  else if (method === "try_schedule") return client.trySchedule(...args, options);
  else if (method === "try_settle") return client.trySettle(...args, options);
  else if (method === "enqueue_typed") return client.enqueue(...args, typed);
  else return client[method](...args, ...method === "work" ? [handle] : [], options);
}

readline.createInterface({input: process.stdin}).on("line", line => {
  const [id, ...request] = JSON.parse(line);
  call(...request).then(
    value => print({id, value}),
    ({name, message, code, dedupId}) => print({id, error: name, message, code, dedup_id: dedupId}));
});
