// The HTTP requests of the manual's guides, through a generated client and without a cast.
import createClient from "openapi-fetch";
import type {paths} from "./avocet.js";

declare const process: {env: Record<string, string>};

function connect(name: string, secret?: string) {
  return createClient<paths>({
    baseUrl: `${process.env.AVOCET_URL}/api/v5`,
    headers: {Authorization: `Basic ${btoa(`${name}:${secret}`)}`},
  });
}

function check(condition: unknown, what: unknown): asserts condition {
  if (!condition) throw new Error(JSON.stringify(what));
}

async function ok<T>(request: Promise<{data?: T, error?: unknown, response: Response}>) {
  const {data, error, response} = await request;
  check(response.ok, [response.url, error]);
  return data;
}

// Manage over HTTP
const admin = connect("admin", process.env.AVOCET_ADMIN_PASSWORD);
const key = await ok(admin.POST("/api_key", {body: {name: "shop"}}));
const api = connect("shop", key?.api_secret);
check((await ok(api.GET("/nodes")))?.length === 3, "three nodes");
await ok(api.GET("/alarms"));
await ok(api.GET("/clients", {params: {query: {conn_state: "connected"}}}));

const group = {path: {subscription: "$queue/orders/#"}};
const policy = {ack_timeout_s: "1m", max_deliveries: 5};
await ok(api.PUT("/shared_groups/{subscription}", {params: group, body: policy}));
await ok(api.POST("/publish", {body: {topic: "orders/1", payload: "job 1", qos: 1, dedup_id: "job-1"}}));
await ok(api.POST("/shared_groups/{subscription}/pause", {params: group}));
const shown = await ok(api.GET("/shared_groups/{subscription}", {params: group}));
check(shown?.depth === 1 && shown.setting?.ack_timeout_s === 60, shown);
await ok(api.PUT("/shared_groups/{subscription}", {params: group, body: {...shown.setting, prefetch: 1}}));
await ok(api.POST("/shared_groups/{subscription}/resume", {params: group}));
await ok(api.GET("/shared_groups/{subscription}/dead_letters", {params: group}));
await ok(api.POST("/shared_groups/{subscription}/dead_letters/replay", {params: group}));

await ok(api.POST("/authentication/{id}/users", {
  params: {path: {id: "password_based:built_in_database"}},
  body: {user_id: "alice", password: "a-long-password"},
}));
await ok(api.PUT("/authorization/sources/built_in_database/rules/{kind}/{name}", {
  params: {path: {kind: "users", name: "alice"}},
  body: {rules: [{permission: "allow", action: "all", topic: "home/#"}]},
}));

// Order time-outs, and their history
const timeout = await ok(api.PUT("/mqtt/delayed/names/{name}", {
  params: {path: {name: "order-42"}},
  body: {topic: "orders/42/close", payload: {id: 42}, delay_s: 900, once: true},
}));
const pay = (payment: string) => api.POST("/publish", {
  body: {topic: "orders/42/paid", payload: {id: 42}, qos: 1, dedup_id: payment, delayed_cancel: "order-42"},
});
await ok(pay("payment-1"));
check((await ok(pay("payment-1")))?.duplicate, "a repeated payment");
check((await pay("payment-2")).error?.timeout_state, "a second payment");
const history = await ok(api.GET("/history", {params: {query: {delayed_id: timeout?.delayed_id}}}));
check(history?.data[0].outcome === "scheduled", history);

// Definitions, first as dry runs
for (const dryRun of [true, false]) {
  const query = {dry_run: dryRun};
  const params = {path: {name: "orders"}, query};
  for (const answer of [
    await ok(api.PUT("/sinks/{name}", {
      params,
      body: {type: "http", filter: "events/#", url: process.env.SINK_URL, retry_max_ms: "30s"},
    })),
    await ok(api.POST("/streams", {
      params: {query},
      body: {name: "orders", topic_filter: "orders/#", limits: {max_shard_message_bytes: "1MiB"}},
    })),
    await ok(api.PUT("/tenants/{name}", {params, body: {keys: ["shop"], shared_names: true}})),
    await ok(api.PUT("/shared_groups/{subscription}", {params: {...group, query}, body: policy})),
    await ok(api.PUT("/configs", {params: {query}, body: {max_queued_messages: 5000}})),
  ]) {
    check(answer && "definition" in answer === dryRun, answer);
  }
}
await ok(api.POST("/publish/bulk", {body: [{topic: "events/1", payload: [1, 2], qos: 1}]}));
