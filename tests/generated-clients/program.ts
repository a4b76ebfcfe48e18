import createClient from "openapi-fetch";
import type { paths } from "./api.js";

const client = createClient<paths>({ baseUrl: process.argv[2] });
const apple = { path: { key: "fruit/apple" } };

// A value is not JSON, so the put needs its own serializer, and the get its own parser.
const put = (await client.PUT("/v1/kv/{key}", { params: apple, body: "grün", bodySerializer: (body) => body })).data!;
console.log(`put: ${put.key}, version ${put.version}`);

const value = await client.GET("/v1/kv/{key}", { params: apple, parseAs: "text" });
console.log(`get: ${value.data}`);

const first = await transact("=");
console.log(`transaction: ${first.succeeded ? "then" : "else"}, ${first.results[0].key}`);
const second = await transact(">");
console.log(`transaction: ${second.succeeded ? "then" : "else"}, ${second.results[0].value}`);

console.log(`list of the newest revision: ${await list("newest")}`);
console.log(`list of the put's revision: ${await list(put.revision)}`);

const missing = await client.GET("/v1/kv/{key}", { params: { path: { key: "fruit/plum" } }, parseAs: "text" });
const future = await client.GET("/v1/kv", { params: { query: { revision: 100_000_000_000_000 } } });
for (const { error } of [missing, future]) console.log(`error: ${error?.status} ${error?.code}`);

async function transact(op: "=" | ">") {
  const response = await client.POST("/v1/txn", {
    body: {
      compare: [{ key: "fruit/apple", op, revision: put.revision }],
      then: [{ op: "put", key: "fruit/cherry", value: "red" }],
      else: [{ op: "get", key: "fruit/cherry" }],
    },
  });
  return response.data!;
}

async function list(revision: number | "newest") {
  const page = await client.GET("/v1/kv", { params: { query: { prefix: "fruit/", revision } } });
  return page.data?.items?.map((item) => `${item.key}=${item.value}`).join(" ");
}
