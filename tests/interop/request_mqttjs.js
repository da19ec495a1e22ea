// Requests as plain MQTT.js code makes them: it does not await the SUBACK of the reply topic.
// Usage: request_mqttjs.js SERVICE_URL CLIENT_URL COUNT. Fails if a reply is lost.
'use strict';

const { once } = require('events');
const mqtt = require('mqtt');

const PATIENCE_MS = 10000;
const [serviceUrl, clientUrl, count] = process.argv.slice(2);

async function request(number) {
  const options = { qos: number % 2 };
  const client = mqtt.connect(clientUrl);
  client.on('connect', () => {
    client.subscribe(`reply/${number}`, options);
    client.publish('ask', `reply/${number}`, options);
  });
  await once(client, 'message', { signal: AbortSignal.timeout(PATIENCE_MS) });
}

async function main() {
  const service = mqtt.connect(serviceUrl);
  service.on('message', (_, replyTopic, { qos }) => service.publish(`${replyTopic}`, '', { qos }));
  await new Promise((resolve) => service.subscribe('ask', { qos: 1 }, resolve));
  for (let number = 0; number < count; number++) {
    await request(number);
  }
  process.exit(0);
}

main();
