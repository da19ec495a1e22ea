// Subscribers on mqtt.js 4 or 5. test_outages.py describes the arguments.
const {writeFileSync} = require("fs");
const mqtt = require("mqtt");

for (const argument of process.argv.slice(2)) {
  const [name, version, kind, ...ports] = argument.split(",");
  const client = mqtt.connect({
    protocol: "mqtt",
    servers: ports.map(port => ({host: "127.0.0.1", port: Number(port)})),
    clientId: name,
    protocolVersion: Number(version),
    clean: kind !== "session",
    will: kind === "will" ? {topic: "gone", payload: name} : undefined,
  });
  client.on("error", error => console.error(name, error.message));
  client.on("connect", () => client.subscribe("orders/#", {qos: 1}));
  client.on("message", (topic, payload) => writeFileSync(name, payload));
}
