// A program of test_library_batches.py, which describes the arguments and the output.
const {connect} = require("../../clients/node");

const [url, topic, call, scenario, count] = process.argv.slice(2);
const block = ms => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

function* items() {
  for (let number = 0; number < count; number++) {
    if (scenario === "slow") block(32);
    if (scenario === "pages" && number % 300 === 0) block(1700);
    const item = {topic, data: number};
    yield call === "enqueue" ? item : {...item, name: `${topic}-${number}`, delay: 1};
  }
}

function encode(data) {
  if (scenario === "deadline") block(32);
  return JSON.stringify(data);
}

async function main() {
  const isGenerator = ["slow", "pages"].includes(scenario);
  const client = await connect(url, {encode, timeout: isGenerator ? "3s" : "30s", onError() {}});
  if (scenario === "deadline") await client.work(topic + "/idle", () => {}, {stopTimeout: "1s"});
  if (scenario === "late") await client.close();
  const results = client[call + "Many"](isGenerator ? items() : [...items()]);
  if (isGenerator) await results;
  await client.close();
  console.log((await results).filter(result => result === "accepted").length);
}

main();
