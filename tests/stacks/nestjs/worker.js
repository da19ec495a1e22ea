// A NestJS microservice. Its arguments are those of tests/shop/worker.py, with one or more ports.
const {appendFileSync} = require("fs");
const {Controller, Module} = require("@nestjs/common");
const {NestFactory} = require("@nestjs/core");
const {Ctx, EventPattern, Transport} = require("@nestjs/microservices");

const [ports, version, qos, subscription, ledger] = process.argv.slice(2);

class Orders {
  handle(context) {
    const [, order, event] = context.getTopic().split("/");
    appendFileSync(ledger, `${BigInt(order)} ${event}\n`);
  }
}
class Shop {}

// JavaScript has no syntax for these decorators.
const methods = Orders.prototype;
Ctx()(methods, "handle", 0);
EventPattern(subscription)(methods, "handle", Object.getOwnPropertyDescriptor(methods, "handle"));
Controller()(Orders);
Module({controllers: [Orders]})(Shop);

NestFactory.createMicroservice(Shop, {
  transport: Transport.MQTT,
  options: {
    url: `mqtt://127.0.0.1:${ports.split(",")[0]}`,
    servers: ports.split(",").map(port => ({host: "127.0.0.1", port: Number(port)})),
    protocolVersion: Number(version),
    subscribeOptions: {qos: Number(qos)},
  },
}).then(service => service.listen());
