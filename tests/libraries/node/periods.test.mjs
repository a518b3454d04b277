// A second backfill with a Date, and beside the locks of Node.js. logsupervisor must be in PATH.
import assert from "node:assert/strict";
import fs from "node:fs";
import test from "node:test";
import { Topic } from "../../../client/node/index.cjs";
import { tryLock } from "../../../client/node/lib/lock.cjs";
import { startBroker } from "../../../client/node/testing.cjs";
import { makeDirectory } from "./kit.mjs";

const patient = { timeout: 60_000 }, until = "now";
const monday = new Date("2026-01-05T00:00:00Z"), tuesday = new Date("2026-01-06T00:00:00.250Z");

/** Each returns the number of records, and keeps its position at the path. */
const readers = {
	async directory(topic, path, since) {
		let count = 0;
		await topic.consumer(path, { since, until }).run(() => count++);
		return count;
	},
	async file(topic, file, since) {
		return (await Array.fromAsync(topic.follow({ file, since, until }))).flat().length;
	},
};

for (const [kind, read] of Object.entries(readers)) {
	test(`a ${kind} refuses a Date before that of its first start`, async (t) => {
		await using broker = await startBroker(["events=2"]);
		const topic = new Topic(broker.url("events"), { warn() {} }), path = `${makeDirectory(t)}/job`;
		await topic.append("a", { ...patient, partition: 1 });
		assert.deepEqual([await read(topic, path, tuesday), await read(topic, path, tuesday)], [1, 0]);
		const message = RegExp(`: ${path} began at 2026-01-06T00:00:00Z, after .* a new ${kind} for this period$`);
		await assert.rejects(read(topic, path, monday), { name: "LogbrokerError", message });
		assert.equal(fs.readFileSync(`${path}${kind === "file" ? "." : "/"}since`, "utf8"), "@1767657600.250\n");
	});
}

test("a consumer waits for the directory's lock before it lowers the note", async (t) => {
	await using broker = await startBroker();
	const topic = new Topic(broker.url("events"), { warn() {} }), path = makeDirectory(t), notes = [];
	await readers.directory(topic, path, tuesday);
	const lock = await tryLock(`${path}/locks/lock`), { readdir } = fs.promises;
	// Each try of a lock lists its sockets. The third one finds it free.
	t.mock.method(fs.promises, "readdir", async (name) => {
		const isTry = fs.realpathSync(name).endsWith("lock.locks") && notes.length < 3;
		if (isTry && notes.push(fs.readFileSync(`${path}/since`, "utf8")) === 3) await lock.close();
		return readdir(name);
	});
	await readers.directory(topic, path, monday);
	assert.deepEqual(notes, Array(3).fill("@1767657600.250\n"));
	assert.equal(fs.readFileSync(`${path}/since`, "utf8"), "@1767571200.000\n");
});
