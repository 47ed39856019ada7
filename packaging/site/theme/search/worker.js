// Ranks the entries from search_index.py for the search box, with BM25F. It replaces the worker of MkDocs, which has no
// synonyms, lists a page beside its own sections, and fails on a pasted message that contains a colon.
/* global importScripts, lunr, postMessage, self */
importScripts("lunr.js");

const FIELD_WEIGHTS = { heading: 8, page: 2, row: 2, text: 1 };
const SATURATION = 3.5;
const SYNONYM_WEIGHT = 0.7;
const RESULTS_MAX = 30;
// Each further result from the same page is ranked lower by this factor.
const REPEATED_PAGE_WEIGHT = 0.8;
// These pages mention nearly every subject, but only in passing.
const OVERVIEW_SECTIONS = /(CHANGELOG|glossary)\.html#/;
const OVERVIEW_WEIGHT = 0.8;
const EXACT_ROW_WEIGHT = 2;

const STOP_WORDS = new Set(
  `a about an and are as at be by can do does for from get happen happens has have how i if in into is it its me my of on
  or our s should t that the there this to use using we what when where which why will with you your`.split(/\s+/),
);

// These count as one word, however they are written.
const COMPOUNDS = /\b(back up|clean up|set up|data centers?|(?:roll|go) back|key stores?|trust stores?|ZooKeeper|ClickHouse)\b/gi;

// Words that readers use interchangeably.
const SYNONYMS = [
  "ensemble cluster", "server member node", "znode node", "tls ssl mtls encrypt", "certificate cert",
  "login authentication auth", "administrator admin superuser", "acl permission authorization", "kubernetes k8s helm",
  "container docker", "volume pvc", "grow expand resize enlarge increase raise", "remove decommission delete",
  "failed dead broken crashed", "renew rotate", "settings configuration config", "memory ram heap oom", "slow latency",
  "maximum max limit", "restore recover", "migrate switch", "downgrade rollback goback revert", "upgrade update",
  "console ui gui", "overload flood noisy misbehaving", "performance benchmark throughput", "create setup bootstrap",
  "differences compatibility", "alternatives vs versus compare comparison", "tutorial quickstart", "reset wipe",
  "mistake accidentally", "lost lose loss forgot", "quorum majority", "directory dir folder", "go golang", "zkctl cli",
  "notes changelog", "platforms os", "purge cleanup autopurge", "datacenter region zone", "add scale", "end kill",
  "corrupt damaged", "single standalone", "separate dedicated",
].map(terms);

// Returns the stems of the words in a text. A name such as maxClientCnxns also yields its parts.
function terms(text) {
  const joined = text
    .replace(/zk-agent/gi, "")
    .replace(/\w+n['’]t\b|\bcannot\b/gi, "not")
    .replace(COMPOUNDS, (phrase) => phrase.replace(" ", "").toLowerCase());
  return (joined.match(/[a-z\d]+\+*/gi) ?? [])
    .flatMap((word) => [...new Set([word, ...word.split(/(?<=[a-z])(?=[A-Z])/)])])
    .map((word) => word.toLowerCase())
    .filter((word) => !STOP_WORDS.has(word))
    .map((word) => lunr.stemmer(new lunr.Token(word)).toString());
}

// Returns the weighted frequency of each term in an entry. A word counts for less in a long field.
function frequencies(entry) {
  const result = new Map();
  for (const [field, weight] of Object.entries(FIELD_WEIGHTS)) {
    // A row must match on its own merits, because its section is an entry too.
    if (entry.row && field === "heading") continue;
    const words = terms(entry[field]);
    const typicalLength = field === "text" ? 100 : 3;
    const increment = weight / (0.6 + (0.4 * words.length) / typicalLength);
    for (const word of words) result.set(word, (result.get(word) ?? 0) + increment);
  }
  return result;
}

// Returns the score of each entry for one term of the query. An unknown term is treated as an unfinished word.
function termScores(index, term) {
  const synonyms = SYNONYMS.filter((group) => group.includes(term)).flat();
  const isKnown = synonyms.length > 0 || index.some(({ counts }) => counts.has(term));
  const saturated = (count = 0) => count / (count + SATURATION);
  const scores = index.map(({ counts }) => {
    const related = isKnown ? synonyms : [...counts.keys()].filter((word) => word.startsWith(term));
    return Math.max(saturated(counts.get(term)), ...related.map((word) => SYNONYM_WEIGHT * saturated(counts.get(word))));
  });
  const rarity = Math.log(1 + index.length / (10 + scores.filter(Boolean).length));
  return scores.map((score) => score * rarity);
}

function entryWeight({ location, row }, query) {
  // A row's name can be followed by a remark, such as "(reloadable)".
  if (row.split(" (")[0] === query.trim()) return EXACT_ROW_WEIGHT;
  return OVERVIEW_SECTIONS.test(location) ? OVERVIEW_WEIGHT : 1;
}

function search(index, query) {
  const columns = [...new Set(terms(query))].map((term) => termScores(index, term));
  const byScore = (a, b) => b.score - a.score;
  const matches = index.map((entry, i) => ({
    ...entry,
    score: entryWeight(entry, query) * columns.reduce((sum, scores) => sum + scores[i], 0),
  }));
  const results = [];
  for (const match of matches.filter(({ score }) => score > 0).sort(byScore)) {
    const samePage = results.filter(({ page }) => page === match.page);
    if (samePage.some(({ location }) => location === match.location)) continue;
    results.push({ ...match, score: match.score * REPEATED_PAGE_WEIGHT ** samePage.length });
  }
  return results.sort(byScore).slice(0, RESULTS_MAX).map(({ location, page, heading, row, text }) => ({
    location,
    title: page === heading ? page : `${page} › ${heading}`,
    summary: (row ? `${row}: ${text}` : text).slice(0, 200),
  }));
}

const loading = fetch("search_index.json")
  .then((response) => response.json())
  .then((entries) => entries.map((entry) => ({ ...entry, counts: frequencies(entry) })));

self.onmessage = async ({ data }) => {
  const index = await loading;
  if (data.init) {
    postMessage({ config: { min_search_length: 2 } });
    postMessage({ allowSearch: true });
  } else {
    postMessage({ results: search(index, data.query) });
  }
};
