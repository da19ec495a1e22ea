// The producer and the consumers of rate_per_key.py.
const {setTimeout: sleep} = require("timers/promises");
const {connect} = require("../../clients/node");

const INTERVAL_MS = 200, SLOTS = 1024;
const [urls, keys, jobsPerKey] = process.argv.slice(2).map(text => JSON.parse(text));

function* jobs() {
  for (let number = 0; number < keys * jobsPerKey; number++) {
    yield {topic: "labels", data: number, properties: {store: number % keys}};
  }
}

async function main() {
  const avocet = await connect(urls);
  await avocet.enqueueMany(jobs());
  const starts = Array.from({length: keys}, () => []);
  const cpuBefore = process.cpuUsage();
  let done = 0;
  for (let slots = 0; slots < keys; slots += SLOTS) {
    await avocet.work("labels", async job => {
      await sleep(INTERVAL_MS + 1 - Date.now() % INTERVAL_MS);
      starts[job.properties.store].push(performance.now());
      done++;
    }, {concurrency: SLOTS});
  }
  while (done < keys * jobsPerKey) await sleep(100);
  const {user, system} = process.cpuUsage(cpuBefore), cpuUs = user + system;
  await avocet.close();
  const rates = starts.map(times => 1000 * (times.length - 1) / (times.at(-1) - times[0]))
    .sort((a, b) => a - b).map(rate => rate.toFixed(2));
  console.log(`jobs a second for each of ${keys} keys: ` +
    `least ${rates[0]}, median ${rates[keys >> 1]}, most ${rates.at(-1)}`);
  console.log(`CPU time of the consumers: ${Math.round(cpuUs / done)} µs a job`);
}

main();
