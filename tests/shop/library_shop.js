// The shop on the Node.js library: library_shop.js worker|front LEDGER URL...
const [role, ledger, ...urls] = process.argv.slice(2);
const record = (id, event) => require("fs").promises.appendFile(ledger, `${BigInt(id)} ${event}\n`);
const pause = () => require("timers/promises").setTimeout(50);
require("../../clients/node").connect(urls).then(async avocet => {
  process.once("SIGTERM", () => avocet.close());
  const handle = job => pause().then(() => record(job.data.id, job.topic.split("/")[2]));
  if (role === "worker") return avocet.work("orders/+/+", handle, {concurrency: 2});
  for await (const request of require("readline").createInterface({input: process.stdin})) {
    const [verb, id, value] = request.split(" ");
    console.log(verb === "order"
      ? await avocet.schedule(`order-${id}`, `orders/${id}/close`, {id}, {delay: value})
      : await avocet.settle(`order-${id}`, `orders/${id}/paid`, {id}, {dedupId: value}));
  }
});
