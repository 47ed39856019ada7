// search.mjs SITE [QUERY..] - runs the search worker of a built site, and prints the first three results of each query.
// Without a query, it checks that those results include the right page for each line of questions.txt.
import { readFileSync } from "node:fs";
import { createContext, runInContext } from "node:vm";

const [site, ...queries] = process.argv.slice(2);
const read = (name) => readFileSync(`${site}/search/${name}`, "utf8");
const worker = createContext({
  self: {},
  importScripts: (name) => runInContext(read(name), worker),
  fetch: async (name) => ({ json: () => JSON.parse(read(name)) }),
});
worker.importScripts("worker.js");

function firstResults(query) {
  return new Promise((resolve) => {
    worker.postMessage = ({ results }) => resolve(results.slice(0, 3));
    worker.self.onmessage({ data: { query } });
  });
}

for (const query of queries) {
  console.log(query);
  for (const { location, title } of await firstResults(query)) console.log(`  ${location}  (${title})`);
}

if (queries.length === 0) {
  for (const line of readFileSync(new URL("questions.txt", import.meta.url), "utf8").trim().split("\n")) {
    const [query, page] = line.split(" -> ");
    const locations = (await firstResults(query)).map(({ location }) => location);
    if (!locations.some((location) => `/${location}`.includes(`/${page}.html`))) {
      console.error(`"${query}" finds ${locations.join(", ")} instead of ${page}`);
      process.exitCode = 1;
    }
  }
}
