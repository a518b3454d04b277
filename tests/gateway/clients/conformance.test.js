// Runs the conformance tests through proxy.js, skips those that conformance.list excludes, and prints the counts.
import { AsyncLocalStorage } from "node:async_hooks";
import { readFileSync } from "node:fs";
import { env } from "node:process";
import { runConformanceTests } from "@durable-streams/server-conformance-tests";
import { afterAll, afterEach, aroundEach, beforeEach, expect } from "vitest";
import { StreamProxy } from "./proxy.js";

/** @typedef {{ action: string, reason: string, names: string[], count: number }} Rule */

/** @returns {Rule[]} */
function readRules() {
	const text = readFileSync(new URL("conformance.list", import.meta.url), "utf8");
	return [...text.matchAll(/^(skip|binary): (.*)\n((?:\t.*\n)+)/gm)].map(([, action, reason, names]) =>
		({ action, reason, names: names.trim().split("\n\t"), count: 0 }));
}

/**
 * The names under which the list may have this test: its own, and those of its groups.
 * @param {import("vitest").RunnerTask} [task]
 * @returns {string[]}
 */
function listNames(task) {
	const outer = task.suite ? listNames(task.suite) : [];
	return [...outer, outer.length > 0 ? `${outer.at(-1)} > ${task.name}` : task.name];
}

const rules = readRules();
const unchanged = { action: "run", reason: "", names: [], count: 0 };
const unused = new Set(rules.flatMap((rule) => rule.names));
const proxy = new StreamProxy(env.GATEWAY);
const proxyUrl = await proxy.listen();
/** @type {AsyncLocalStorage<string>} Tests overlap, and each has a URL of its own. */
const baseUrl = new AsyncLocalStorage();

/**
 * @param {import("vitest").RunnerTask} task
 * @returns {Rule}
 */
function findRule(task) {
	const names = listNames(task);
	names.forEach((name) => unused.delete(name));
	return rules.find((rule) => rule.names.some((name) => names.includes(name))) ?? unchanged;
}

let previous = Promise.resolve();

// Tests run one by one, because some compute for longer than others wait. The two that wait 20 seconds start at once.
// Later tests wait for them, because on a busy machine those can block this process for a minute.
aroundEach((runTest, { task }) => {
	const run = () =>
		baseUrl.run(`${proxyUrl}/${findRule(task).action === "binary" ? "binary" : "events"}/${task.id}`, runTest);
	const result = /support offset=now with long-poll/.test(task.name) ? run() : previous.then(run);
	previous = Promise.allSettled([previous, result]);
	return result;
});

beforeEach(({ task, skip }) => {
	const rule = findRule(task);
	if (rule.action === "skip") {
		rule.count++;
		skip();
	}
});

afterEach(({ task }) => {
	const rule = findRule(task);
	if (rule.action !== "skip" && task.result.state === "pass")
		rule.count++;
});

afterAll(() => {
	proxy.close();
	console.log(`\nconformance: ${unchanged.count} pass`);
	for (const { action, count, reason } of rules)
		console.log(
			`conformance: ${count} ${action === "skip" ? "do not apply" : "pass only on a binary topic"}: ${reason}`);
	expect([...unused], "names in conformance.list that match no test").toEqual([]);
});

runConformanceTests({ get baseUrl() { return baseUrl.getStore(); }, subscriptions: true });
