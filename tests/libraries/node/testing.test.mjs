// The broker for a program's tests. logsupervisor must be in PATH.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import path from "node:path";
import test from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Topic } from "../../../client/node/index.cjs";
import { startBroker } from "../../../client/node/testing.cjs";
import { library, makeDirectory, start } from "./kit.mjs";

const patient = { timeout: 60_000 }, UNUSED = "http://localhost/topics/unused";
const PRELUDE = `const { startBroker } = require(${JSON.stringify(library.replace("index.cjs", "testing.cjs"))});`;

function setVariable(t, name, value) {
	const old = process.env[name];
	process.env[name] = value;
	t.after(() => old === undefined ? delete process.env[name] : process.env[name] = old);
}

/** Returns a directory whose logsupervisor is this shell script. */
function fakeProgram(t, script) {
	const directory = makeDirectory(t);
	fs.writeFileSync(`${directory}/logsupervisor`, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
	return directory;
}

test("a broker has the given topics, and the end of `await using` waits until its data is gone", async (t) => {
	const directory = makeDirectory(t);
	setVariable(t, "TMPDIR", directory);
	{
		await using broker = await startBroker(["raw=4", "dead"]);
		await new Topic(broker.url("raw")).append("not JSON", { ...patient, partition: 3 });
		assert.deepEqual(await new Topic(broker.url("raw")).offsets({ ...patient, at: "now" }), { 0: 0, 1: 0, 2: 0, 3: 1 });
		assert.deepEqual(await new Topic(broker.url("dead")).offsets(patient), { 0: 0 });
		assert.throws(() => broker.url("events"), { name: "RangeError", message: /no topic "events", only raw, dead$/ });
		assert.equal(fs.readdirSync(directory).length, 1);
	}
	assert.deepEqual(fs.readdirSync(directory), []);
});

test("two brokers run side by side, the default topic is events, and close may be repeated", async () => {
	await using plain = await startBroker(), json = await startBroker([], { json: true });
	const findType = async (broker) => (await (await fetch(broker.url("events"))).text()).includes("application/json");
	assert.deepEqual([await findType(plain), await findType(json)], [false, true]);
	await plain.close();
});

test("a failed start reports the broker's message", async (t) => {
	await assert.rejects(startBroker(["raw=many"]), { name: "LogbrokerError", message: /^the broker did not start: .*many/ });
	setVariable(t, "PATH", fakeProgram(t, "exit 3"));
	await assert.rejects(startBroker(), { message: "the broker did not start: it ended with status 3" });
});

test("bad arguments start no broker", async () => {
	for (const values of [["raw"], [[4]], [{ json: true }], [[], { json: "no" }]])
		await assert.rejects(startBroker(...values), TypeError);
});

test("the search ends in the directories of the package, and then names what to install", async (t) => {
	const tried = [];
	setVariable(t, "PATH", "/first:/second");
	t.mock.method(fs, "accessSync", (file) => assert.fail(tried.push(path.dirname(file))));
	await assert.rejects(startBroker(), { name: "LogbrokerError", message: "logsupervisor is not in PATH, /usr/local/sbin or "
		+ "/usr/sbin; install the package logbroker, or add its directory to PATH" });
	assert.deepEqual(tried, ["/first", "/second", "/usr/local/sbin", "/usr/sbin"]);
});

test("the later log goes to standard error, however long it is", async (t) => {
	const program = fakeProgram(t, `trap '' TERM; echo output
		printf 'early\\ngateway: address=127.0.0.1:1\\nlate\\n' >&2; head -c 300000 /dev/zero >&2; cat`);
	const { status, stdout, stderr } = await start(t, UNUSED, `process.env.PATH = "${program}:" + process.env.PATH;
		await (await startBroker()).close();`, PRELUDE).ended;
	assert.deepEqual([status, stdout, stderr.slice(0, 5), stderr.length], [0, "", "late\n", 300_005]);
});

for (const [name, rest] of [["is killed", "setInterval(() => {}, 1000);"], ["forgets close", ""]]) {
	test(`a test that ${name} leaves no broker`, { timeout: 60_000 }, async (t) => {
		const directory = makeDirectory(t), { child, ended } = start(t, UNUSED, `process.env.TMPDIR = "${directory}";
			const url = (await startBroker()).url("events");
			console.log(url, require("node:fs").readdirSync("${directory}").length); ${rest}`, PRELUDE);
		await once(child.stdout, "data");
		if (rest) child.kill("SIGKILL");
		const [url, count] = (await ended).stdout.split(/\s/);
		while (fs.readdirSync(directory).length > 0) await sleep(10);
		assert.equal(count, "1");
		await assert.rejects(new Topic(url).offsets({ timeout: 300 }));
	});
}

test("the package exports logbroker/testing to import and to require", (t) => {
	const directory = makeDirectory(t);
	fs.mkdirSync(`${directory}/node_modules`);
	fs.symlinkSync(path.dirname(library), `${directory}/node_modules/logbroker`);
	fs.writeFileSync(`${directory}/main.mjs`, `import { createRequire } from "node:module";
		import { startBroker } from "logbroker/testing";
		console.log(startBroker === createRequire(import.meta.url)("logbroker/testing").startBroker);`);
	assert.equal(execFileSync(process.execPath, [`${directory}/main.mjs`], { encoding: "utf8" }), "true\n");
});
