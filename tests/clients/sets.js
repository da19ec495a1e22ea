// A program of test_library_sets.py, which has its output.
const {EventEmitter, once} = require("node:events");
const {connect, jobSetOf, NoGroupError, PermanentError, RefusedError} =
  require("../../clients/node");

const [url, topic, isOld] = process.argv.slice(2);
const options = {then: {topic: `done/${topic}`}, deadline: "1h"};
const itemsOf = (count) => Array.from({length: count}, (_, data) => ({topic, data}));
const fails = (call, kind) => call.then(() => "none", (e) => e instanceof kind ? "error" : e);

async function main() {
  const client = await connect(url, {onError: (error) => console.error(error.message)});
  if (isOld) {
    console.log("read:", await fails(client.jobSet("one", `done/${topic}`), RefusedError));
    const opened = client.enqueueSet("one", [{topic, dedupId: "a"}], options);
    console.log("open:", await fails(opened, RefusedError));
    await client.close();
    return;
  }
  const ends = new EventEmitter();
  await client.work(`done/${topic}`, (job) => ends.emit("end", jobSetOf(job)));
  const show = ([set]) =>
    console.log("follow-up:", set.state, set.size, set.done, set.failed, set.cancelled);

  const items = itemsOf(3000);
  const broken = items.map((item) => item.data === 3 ? {topic: "#"} : item);
  console.log("bad item:", await fails(client.enqueueSet("one", broken, options), TypeError));
  const {state, added, done} = await client.jobSet("one", `done/${topic}`);
  console.log("progress:", state, added, done);
  const reversed = client.enqueueSet("one", [...items].reverse(), options);
  console.log("other order:", await fails(reversed, RefusedError));
  console.log("repeat:", await client.enqueueSet("one", items.values(), {...options, size: 3000}));
  let end = once(ends, "end");
  const runs = [];
  const worker = client.worker(topic, (job) => {
    runs.push(job.data);
    if (job.data === 7) throw new PermanentError("bad");
  }, {concurrency: 100});
  show(await end);
  await worker.stop();
  console.log("ran once:", new Set(runs).size === runs.length && runs.length);
  console.log("after the end:", await client.enqueueSet("one", items, options),
    (await client.jobSet("one", `done/${topic}`)).done);
  const smaller = client.enqueueSet("one", itemsOf(9), options);
  console.log("other size:", await fails(smaller, RefusedError));

  const short = client.enqueueSet("two", itemsOf(4).values(), {...options, size: 5});
  console.log("short:", await fails(short, RangeError));
  end = once(ends, "end");
  console.log("cancel:", await client.cancel("two", `done/${topic}`));
  show(await end);
  console.log("after cancel:", await client.enqueueSet("two", itemsOf(5), options));
  const lost = client.enqueueSet("three", [{topic: "nowhere"}], options);
  console.log("no group:", await fails(lost, NoGroupError));
  const delayed = client.enqueueSet("four", [{topic, delay: "1s"}], options);
  console.log("bad first item:", await fails(delayed, TypeError),
    await client.jobSet("four", `done/${topic}`) ?? "none");

  end = once(ends, "end");
  const empty = client.enqueueSet("five", [].values(), {...options, size: 5, deadline: "500ms"});
  console.log("short:", await fails(empty, RangeError));
  show(await end);
  const late = client.enqueueSet("five", itemsOf(5), options);
  console.log("after the deadline:", await fails(late, RefusedError));
  await client.close();
}

main();
