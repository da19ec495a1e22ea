// Lets library_case.py call the Node.js library. driver.py describes the protocol.
const {AsyncLocalStorage} = require("async_hooks");
const dns = require("dns");
const {once} = require("events");
const fs = require("fs");
const readline = require("readline");
const {connect, createJob, PermanentError, RetryError} = require("../../clients/node");

const print = event => console.log(JSON.stringify(event));
const context = new AsyncLocalStorage();
let client, worker, release, logHandler;
const released = new Promise(resolve => release = resolve);

const typed = {id: BigInt("9007199254740993"), at: new Date(0)};

const steps = {
  wait: () => released,
  stubborn: () => released,
  block: (job, ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms),
  context: () => context.getStore(),
  set_context: (job, value) => context.enterWith(value),
  circumstances: job => [job.isLastAttempt, job.due && job.due.getTime()],
  print_last: job => print({is_last: job.isLastAttempt === undefined ? null : job.isLastAttempt}),
  caused: (job, text) => { throw new PermanentError("no payment", {cause: new Error(text)}); },
  throw: (job, text) => { throw new Error(text); },
  odd: () => { throw undefined; },
  fail: (job, text) => { throw new PermanentError(text); },
  retry: (job, delay) => { throw new RetryError("later", {delay}); },
  complete: (job, topic) => job.complete(topic, [], {properties: job.properties}),
  keep: (job, {topic, data = Buffer.alloc(0), keep}) =>
    job.complete(topic, data, {keep, properties: job.properties}),
  keep_result: (job, data) => job.keepResult(data),
  keep_unencodable: job => job.keepResult(new Set([1])),
  keep_large: (job, size) => job.keepResult("x".repeat(size)),
  expiring: (job, topic) => job.complete(topic, [], {expiry: "1s"}),
  progress: (job, {topic, data = Buffer.alloc(0), keep}) => job.progress(topic, data, {keep}),
  reply: (job, data) => job.reply(data),
  reply_large: (job, size) => job.reply("x".repeat(size)),
  replies: job => job.replies,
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

async function handleBatch(jobs) {
  print({batch: jobs.map(job => job.topic)});
  for (const job of jobs) await handle(job);
}

const around = (job, run) => job.properties.forget ||
  context.run(job.properties.traceparent, run).then(
    () => print({hook: "returned"}), error => print({hook: error.message}));

const logActions = {
  record() {},
  raise() { throw new Error("the log is full"); },
  exit: () => Promise.reject(new Error("the log is full")), // process.exit() cannot be caught
  block: () => released,
  enqueue: topic => client.enqueue(topic, []),
  enqueue_many: topic => client.enqueueMany([{topic}]),
};

function onError(error) {
  if (!logHandler) return console.error(error);
  print({logged: error.message, is_error: true, context: context.getStore() || null});
  return logHandler();
}

function backoff(attempt, error) {
  print({backoff: attempt});
  if (error.message.includes("exit")) throw new Error("no delay");
  if (error.message.includes("far")) return Infinity;
  return error.message.includes("hang") ? released : `${attempt}h`;
}

function useHostsFile(path) {
  const hosts = fs.readFileSync(path, "utf8").split("\n").map(line => line.split(" "));
  dns.lookup = (host, options, done) => done(null,
    hosts.filter(([, name]) => name === host).map(([address]) => ({address, family: 4})));
}

function* items(method, topic, count, {size = 0, refused}) {
  for (let number = 0; number < count; number++) {
    if (number % 10000 === 0) print({read: number});
    const item = {topic: number === refused ? topic + "/none" : topic,
      data: [[], "x".repeat(size)], dedupId: `${topic}-${number}`};
    yield method === "enqueue_many" ? item : {...item, name: item.dedupId, delay: "1h"};
  }
}

async function many(method, args, options) {
  const runs = [];
  for (const result of await client[method.replace("_m", "M")](items(method, ...args, options))) {
    const name = result.name || result, last = runs[runs.length - 1];
    if (last && last[0] === name) last[1]++;
    else runs.push([name, 1]);
  }
  return runs;
}

async function unitTest(job) {
  await handle(job);
  return Object.values(job.result);
}

async function result(topic, options) {
  const found = await client.result(topic, options);
  return found && {...found, payload: String(found.payload)};
}

async function results(topics, options) {
  const found = await Promise.all(topics.map(topic => client.result(topic, options)));
  return found.map(each => each && each.data);
}

function breakTheLibrary() {
  require("../../clients/node/dist/claims").Claims.prototype.recognize = () => {
    throw new RangeError("division by zero");
  };
}

async function call(method, args, given) {
  const options = {};
  for (const [name, value] of Object.entries(given)) {
    options[name.replace(/_(.)/g, (_, letter) => letter.toUpperCase())] = value;
  }
  if (options.at) options.at = new Date(options.at);
  if (options.tls && options.tls.cert) {
    for (const name in options.tls) options.tls[name] = fs.readFileSync(options.tls[name]);
  }
  if (given.around) options.around = around;
  if (given.encode) {
    options.encode = data => "v2" + JSON.stringify(data);
    options.decode = payload => JSON.parse(String(payload).split("v2")[1]);
  }
  if (given.credentials) {
    options.credentials = async () =>
      ({username: "shop", password: await fs.promises.readFile(given.credentials, "utf8")});
  }
  if (method === "unit_test") return unitTest(createJob(...args, options));
  if (given.backoff === "function") options.backoff = backoff;
  if (method.startsWith("work") && !context.getStore()) {
    return context.run("of work()", call, method, args, given);
  }
  if (method === "connect") client = await connect(...args, {...options, onError});
  else if (method === "log") logHandler = () => logActions[args[0]](args[1]);
  else if (method === "hosts_file") useHostsFile(...args);
  else if (method === "break") breakTheLibrary();
  else if (method === "client_status") return client.status();
  else if (method.endsWith("_many")) return many(method, args, options);
  else if (method === "result") return result(...args, options);
  else if (method === "results") return results(...args, options);
  else if (method === "release") release();
  else if (method === "work_batch") return client.workBatch(...args, handleBatch, options);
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
    ({name, message, code, reason, dedupId}) =>
      print({id, error: name, message, code, reason, dedup_id: dedupId}));
});
