// A full disk from start to end, with Prometheus, the shipped rules and the commands of the manual. drill.sh starts it.
import assert from "node:assert/strict";
import { execSync, spawn } from "node:child_process";
import fs from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { PHONE, browser, readRow, see, takeScreenshot, withPage } from "./browser.js";

const TOP = new URL("../../../", import.meta.url).pathname;
const PAGE = "http://127.0.0.1:9093/";
const MANUAL = fs.readFileSync(`${TOP}man/logbroker-operations.7`, "utf8");
const LINES = Array.from({ length: 450000 }, (_, i) => `${String(i).padStart(99, "0")}\n`).join(""); // 43 MiB
const read = (file) => fs.readFileSync(file, "utf8");

/**
 * The first example of the manual that has this text, without prompts.
 * @param {string} text
 */
function findExample(text) {
	const examples = [...MANUAL.matchAll(/^\.Bd -literal.*\n([^]*?)^\.Ed/gm)].map((match) => match[1]);
	return examples.find((example) => example.includes(text)).replace(/^[#$] /gm, "").replaceAll("\\e", "\\");
}

/** @param {string} command */
function run(command) {
	const output = execSync(command, { encoding: "utf8" });
	console.log(`# ${command}\n${output}`);
	return output;
}

/**
 * Runs a command in the background, with its output in NAME.out and NAME.err.
 * @param {string} name
 * @param {string} command
 */
function start(name, command) {
	console.log(`# ${command} &`);
	const stdio = ["ignore", fs.openSync(`${name}.out`, "w"), fs.openSync(`${name}.err`, "w")];
	spawn("sh", ["-c", command], { stdio }).unref();
}

/**
 * @param {string} what
 * @param {() => unknown} isTrue
 */
async function waitUntil(what, isTrue) {
	const readLogs = () => ["broker", "shipper", "prometheus"].map((name) => read(`${name}.err`)).join("\n");
	for (const end = Date.now() + 90000; !await isTrue(); await sleep(200))
		assert.ok(Date.now() < end, `timed out before ${what}\n${readLogs()}`);
	console.log(`ok: ${what}`);
}

/** @param {string} path */
async function askPrometheus(path) {
	return (await fetch(`http://127.0.0.1:9090/api/v1/${path}`).then((answer) => answer.json()).catch(() => ({}))).data;
}

async function listAlerts() {
	return (await askPrometheus("alerts")).alerts;
}

async function listCriticalAlerts() {
	return (await listAlerts()).filter(({ labels, state }) => labels.severity === "critical" && state === "firing");
}

/** A minute of the rules takes two seconds. */
function startPrometheus() {
	const scale = (_, count, unit) => `${2 * count * { m: 1, h: 60, d: 1440 }[unit]}s`;
	const rules = read(`${TOP}etc/prometheus-alerts.yml`);
	fs.writeFileSync("rules.yml", rules.replace(/(?<=for: |offset |\[)(\d+)([mhd])\b/g, scale));
	const config = findExample("scrape_configs").replace(/\/\S*prometheus-alerts.yml/, "rules.yml").replace("15s", "500ms");
	fs.writeFileSync("prometheus.yml", `global: {evaluation_interval: 500ms}\n${config}`);
	start("prometheus", "prometheus --config.file prometheus.yml --storage.tsdb.path tsdb --web.listen-address 127.0.0.1:9090");
}

async function setUp() {
	run("mkdir /run/logbroker /var/lib/logbroker && mount -t tmpfs -o size=32m small /var/lib/logbroker");
	fs.writeFileSync("broker.ini", ["[broker]", "listen = 127.0.0.1:9092", "data_dir = /var/lib/logbroker", "workers = 2",
		"control = /run/logbroker/control.sock", "[topics]", "audit = 1", "events = 1", ""].join("\n"));
	start("broker", "logsupervisor -f broker.ini");
	start("shipper", findExample("tail -n 0 -F").replace(/^[^]*?(?=tail )/, ""));
	startPrometheus();
	await waitUntil("the broker is ready", () => read("broker.err").includes("ready:"));
	start("reader", "logbroker follow --from earliest events");
	run("seq 1000 | logbroker produce audit");
	await waitUntil("tail waits for its file", () => read("shipper.err").includes("app.log"));
	await waitUntil("Prometheus scrapes the broker", async () =>
		(await askPrometheus("query?query=logbroker_ready==1"))?.result.length);
	assert.deepEqual(await listCriticalAlerts(), []);
}

/**
 * @param {string} name
 * @param {(page: import("playwright-core").Page) => Promise<void>} check
 */
async function lookAtPage(name, check) {
	for (const [width, options] of [["desktop", {}], ["phone", PHONE]]) {
		await withPage(PAGE, options, async (page) => {
			await check(page);
			await takeScreenshot(page, `drill-${name}-${width}`);
		});
	}
}

async function fillDisk() {
	fs.writeFileSync("app.log", LINES);
	await waitUntil("a critical alert fires", async () => (await listCriticalAlerts()).length > 0);
	// The small topic is refused too, and must not get the blame.
	assert.throws(() => run("printf '%01000000d\\n' $(seq 8) | logbroker produce audit"), { status: 3 });
	assert.deepEqual((await listCriticalAlerts()).map(({ labels }) => `${labels.alertname} ${labels.resource}`),
		["LogbrokerWritesRefused space"]);
	await waitUntil("the storage errors are reported",
		async () => JSON.stringify(await listAlerts()).includes("StorageErrors"));
	assert.doesNotMatch(JSON.stringify(await listAlerts()), /verify/);
	await lookAtPage("full", async (page) => {
		await see(page, "#health.bad", /refused \(full disk\)/);
		await see(page, "#advice", /^Most space is used by events \([\d.]+ MiB\)\.Next step: free disk space/);
		assert.doesNotMatch(await page.textContent("#health"), /audit|the disk is full/);
		assert.match((await readRow(page, "#topics tbody tr:has-text('events')")).State, /^fills the disk/);
	});
}

async function freeDisk() {
	const [look, ...trims] = findExample("df -h").trim().split("\n");
	assert.match(run(look), /most space is used by events \([\d.]+ MiB\)\n/);
	trims.forEach(run);
	// All records are new, so the manual's next step applies.
	assert.equal((await listCriticalAlerts()).length, 1);
	await waitUntil("the reader has no lag", async () => (await (await fetch(`${PAGE}status.json`)).json())
		.partitions.some((log) => log.readers === 1 && log.reader_lag === 0));
	trims.forEach((command) => run(command.replace(/--before \S+/, "--all")));
}

async function checkRecovery() {
	await waitUntil("the shipper has sent the rest", () => fs.statSync("reader.out").size >= LINES.length);
	await waitUntil("the alert ends", async () => (await listCriticalAlerts()).length === 0);
	assert.doesNotMatch(run("logbroker status"), /NOTICE/);
	await lookAtPage("freed", (page) => see(page, "#topics tbody tr:has-text('events') [data-title=State]", /^open$/));
	assert.ok(read("reader.out") === LINES, "the reader did not get every line once and in order");
	console.log(`ok: every line arrived once and in order; the shipper said:\n${read("shipper.err")}`);
}

process.chdir(fs.mkdtempSync("/run/drill-"));
try {
	await setUp();
	await fillDisk();
	await freeDisk();
	await checkRecovery();
} finally {
	await browser.close();
}
