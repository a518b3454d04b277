// The pipeline of run.py in Node.js: pipeline.mjs WAY SHARE LIMIT.
import { existsSync } from "node:fs";
import { Topic } from "../../client/node/index.cjs";

/** @typedef {{ data: Buffer }[]} Batch */

const [way, share, limit] = process.argv.slice(2);
const consumer = new Topic("http://localhost:9094/topics/events").consumer("positions", { share: [Number(share), 2] });
const copies = new Topic("http://localhost:9094/topics/copies");
const producer = copies.producer();

/** @param {Batch} batch */
function* convert(batch) {
	console.log(batch.map((record) => record.data).join(" "));
	for (const { data } of batch) {
		if (existsSync(data)) throw new Error(`bad record ${data}`);
		yield data;
	}
}

/** @param {Batch} batch */
async function send(batch) {
	for (const data of convert(batch)) await producer.send(data, { key: data.subarray(0, 3) });
}

/** @param {Batch} batch */
async function appendMany(batch) {
	const records = [...convert(batch)];
	await copies.appendMany(records, { keys: records.map((data) => data.subarray(0, 3)), timeout: Infinity });
}

process.on("SIGTERM", () => consumer.stop());
if (way === "run") await consumer.run((record) => send([record]));
else await consumer.runBatches(way === "send" ? send : appendMany, { limit: Number(limit) });
