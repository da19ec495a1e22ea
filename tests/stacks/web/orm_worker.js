// Calls work() in a request or a transaction of an ORM, for test_node_frameworks.py. Each job
// with an even number stores a row. A transaction is rolled back after the last job.
const {AsyncLocalStorage} = require("async_hooks");
const {setTimeout: sleep} = require("timers/promises");

const [library, url, topic, json] = process.argv.slice(2);
const {database, scope, workers = 1, startsEmpty, ...options} = JSON.parse(json);
const JOBS = 12, ROLLBACK = new Error("rollback");
const tenant = new AsyncLocalStorage();
const inEmptyContext = AsyncLocalStorage.snapshot();

function sequelize() {
  const {Sequelize} = require("sequelize");
  const namespace = require("cls-hooked").createNamespace("shop");
  Sequelize.useCLS(namespace);
  const orm = new Sequelize(
    {...database, username: "sink", database: "sink", dialect: "postgres", logging: false});
  return {
    enter: action => orm.transaction(() => action(namespace.set("user", "ann"))),
    user: () => namespace.get("user"),
    async store(id) {
      await sleep(20);
      if (id % 2 === 0) await orm.query(`INSERT INTO ${topic} VALUES (${id})`);
    },
    close: () => orm.close(),
  };
}

async function mikroOrm() {
  const {EntitySchema, MikroORM, RequestContext} = await import("@mikro-orm/postgresql");
  const Row = new EntitySchema(
    {name: "Row", tableName: topic, properties: {id: {type: "integer", primary: true}}});
  const orm = await MikroORM.init({...database, user: "sink", dbName: "sink", entities: [Row]});
  const {em} = orm;
  return {
    enter(action) {
      const asUser = () => action(em.setFilterParams("user", {name: "ann"}));
      return RequestContext.create(em, scope === "request" ? asUser : () => em.transactional(asUser));
    },
    user: () => em.getFilterParams("user").name,
    async store(id) {
      em.create(Row, {id});
      await sleep(20);
      if (id % 2 === 0) await em.flush();
      else em.clear();
    },
    close: () => orm.close(),
  };
}

async function main() {
  const orm = await (scope === "sequelize" ? sequelize() : mikroOrm());
  const warnings = [], values = new Set();
  const client = await require(library).connect(url, {onError: e => warnings.push(e.message)});
  let finished = 0;
  const work = () => client.work(topic, async job => {
    try {
      if (!startsEmpty) await orm.store(job.data);
      values.add(tenant.getStore() ? `${tenant.getStore()} ${orm.user()}` : "none");
    } finally {
      finished++;
    }
  }, options);
  await tenant.run("acme", () => orm.enter(async () => {
    for (let count = 0; count < workers; count++) await (startsEmpty ? inEmptyContext(work) : work());
    await client.enqueueMany(Array.from({length: JOBS}, (_, data) => ({topic, data})));
    while (finished < JOBS) await sleep(20);
    throw ROLLBACK;
  })).catch(error => {
    if (error !== ROLLBACK) throw error;
  });
  await client.close();
  await orm.close();
  console.log(JSON.stringify({warnings, values: [...values]}));
}

main();
