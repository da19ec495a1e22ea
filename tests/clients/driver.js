// Lets library_case.py call the Node.js library. driver.py describes the protocol.
const fs = require("fs");
const readline = require("readline");
const {connect, PermanentError, RetryError} = require("../../clients/node");

const print = event => console.log(JSON.stringify(event));
let client, release;
const released = new Promise(resolve => release = resolve);

const steps = {
  wait: () => released,
  throw: (job, text) => { throw new Error(text); },
  odd: () => { throw undefined; },
  fail: (job, text) => { throw new PermanentError(text); },
  retry: (job, delay) => { throw new RetryError("later", {delay}); },
  complete: (job, topic) => job.complete(topic, []),
  careless: (job, topic) => void job.complete(topic, []),
  enqueue: (job, topic) => client.enqueue(topic, []),
  abandoned: job => job.signal.aborted,
  close: () => client.close(),
};

async function handle(job) {
  print({began: job.topic, attempt: job.attempt});
  const results = [];
  for (const [step, argument] of job.data[job.attempt - 1] || []) {
    results.push(await steps[step](job, argument));
  }
  print({ended: job.topic, results});
}

async function call(method, args, given) {
  const options = {};
  for (const [name, value] of Object.entries(given)) {
    options[name.replace(/_(.)/g, (_, letter) => letter.toUpperCase())] = value;
  }
  if (options.at) options.at = new Date(options.at);
  for (const name in options.tls) options.tls[name] = fs.readFileSync(options.tls[name]);
  if (method === "connect") client = await connect(...args, options);
  else if (method === "release") release();
  else return client[method](...args, ...method === "work" ? [handle] : [], options);
}

readline.createInterface({input: process.stdin}).on("line", line => {
  const [id, ...request] = JSON.parse(line);
  call(...request).then(
    value => print({id, value}),
    ({name, message, code, key}) => print({id, error: name, message, code, key}));
});
