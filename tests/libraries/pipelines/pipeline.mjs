// The pipeline of run.py in Node.js: pipeline.mjs WAY SHARE LIMIT [UNTIL].
import { AsyncLocalStorage } from "node:async_hooks";
import { existsSync, writeFileSync } from "node:fs";
import { Topic } from "../../../client/node/index.cjs";

/** @typedef {{ data: Buffer }[]} Batch */

const [way, share, limit, until] = process.argv.slice(2);
const events = new Topic("http://localhost:9094/topics/events", { warn: way === "logging" ? log : undefined });
const consumer = events.consumer("positions", { share: [Number(share), 2], until });
const copies = new Topic("http://localhost:9094/topics/copies");
const logs = new Topic("http://localhost:9095/topics/logs");
const producer = copies.producer();
const outside = AsyncLocalStorage.snapshot(); // as the context of a web server's request

/** @param {string} line */
function log(line) {
	logs.append(line).catch(() => console.error("a log line is lost"));
}

/** @param {Batch} batch */
function* convert(batch) {
	console.log(batch.map((record) => record.data).join(" "));
	for (const { data } of batch) {
		if (existsSync(data)) throw new Error(`bad record ${data}`);
		yield data;
	}
}

/** @param {Buffer} data */
async function store(data) {
	const key = data.subarray(0, 3);
	if (way === "send" || way === "run") await producer.send(data, { key });
	if (way === "append") await copies.append(data, { key });
	if (way === "forgotten") copies.append(data, { key });
	if (way === "timeout") await copies.append(data, { key, timeout: 3_600_000 });
	if (way === "expect") await copies.append(data, { partition: 0, expect: 0 });
	if (way === "outside") await outside(() => copies.append(data, { key }));
}

/** @param {Batch} batch */
async function copyEach(batch) {
	for (const data of convert(batch)) await store(data);
}

/** @param {Batch} batch */
async function copyAll(batch) {
	const records = [...convert(batch)];
	if (way === "logging") log("copying");
	await copies.appendMany(records, { keys: records.map((data) => data.subarray(0, 3)) });
}

process.on("SIGTERM", () => consumer.stop());
try {
	if (way === "run" || way === "forgotten") await consumer.run((record) => copyEach([record]));
	else await consumer.runBatches(way === "append_many" || way === "logging" ? copyAll : copyEach, { limit: Number(limit) });
} catch (error) {
	console.error(`the run has failed: ${error}`);
	process.exitCode = 1;
}
writeFileSync(`ended-${process.pid}`, "");
