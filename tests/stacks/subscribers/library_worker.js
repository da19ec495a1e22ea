// Workers on clients/node. test_outages.py describes the arguments.
const {writeFileSync} = require("fs");
const {connect} = require("../../../clients/node");

for (const argument of process.argv.slice(2)) {
  const [name, , , ...ports] = argument.split(",");
  connect(ports.map(port => `mqtt://127.0.0.1:${port}`)).then(
    client => client.work("orders/#", job => writeFileSync(name, job.payload), {group: name}));
}
