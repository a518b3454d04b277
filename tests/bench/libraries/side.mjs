// One side of a row of libraries.sh: side.mjs WORK RECORDS ADDRESS TOPIC.
// The sides of pipelines.sh copy the records with their keys from TOPIC to TOPIC1.
import { randomUUID } from "node:crypto";
import { createRequire } from "node:module";
import { Topic } from "../../../client/node/index.cjs";

const { Kafka, logLevel } = createRequire(import.meta.url)("kafkajs"); // Only `require` looks at NODE_PATH.
const RECORD_BYTES = Number(process.env.RECORD_BYTES ?? 100), BATCH_RECORDS = 500;
const [work, recordsText, address, name] = process.argv.slice(2);
const records = Number(recordsText);
const topic = new Topic(`http://${address}/topics/${name}`);
const copies = new Topic(`http://${address}/topics/${name}1`);
const kafka = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING });

/** @typedef {{ key: Buffer, value: Buffer }} Message */

const makeMessages = () => Array.from({ length: Math.min(records, 1000) }, (_, n) => {
	const user = `user${String(n).padStart(3, "0")}`;
	return { key: Buffer.from(user), value: Buffer.from(JSON.stringify({ user, text: "x".repeat(RECORD_BYTES - 28) })) };
});

/** Repeats the messages in parts of at most `limit` records and 5 MB. @param {Message[]} messages @param {number} limit */
function* slice(messages, limit) {
	for (let sent = 0; sent < records;) {
		const first = sent % messages.length;
		const part = messages.slice(first, first + Math.min(limit, Math.floor(5e6 / RECORD_BYTES), records - sent));
		sent += part.length;
		yield part;
	}
}

/** @param {number[]} numbers */
const sum = (numbers) => numbers.reduce((total, number) => total + number, 0);

/** @param {() => Promise<unknown>} run */
async function timed(run) {
	const began = performance.now(), usage = process.cpuUsage();
	await run();
	const elapsed = performance.now() - began;
	console.log(`record_ns ${1e6 * elapsed / records}\nrecords_per_s ${1e3 * records / elapsed}`);
	const { user, system } = process.cpuUsage(usage);
	console.log(`cpu_ns ${1e3 * (user + system) / records}`);
}

/** @param {Topic} counted */
const countStored = async (counted) => sum(Object.values(await counted.offsets({ at: "now" })));

/** Returns the number of records that `write` has stored. @param {(messages: Message[]) => Promise<void>} write */
async function timeWriter(write) {
	const messages = makeMessages(), before = await countStored(topic);
	await timed(() => write(messages));
	return await countStored(topic) - before;
}

/** @param {{ data: Buffer }} record */
const findKey = (record) => record.data.subarray(9, 16);

/**
 * Times a consumer that gives each batch or record to `store`. Returns the number of new copies.
 * @param {"run" | "runBatches"} method @param {(given: any) => Promise<unknown>} store
 */
async function copy(method, store) {
	await topic.consumer("positions", { until: "1d" }).run(() => {}); // This run only creates the directory.
	const consumer = topic.consumer("positions"), before = await countStored(copies);
	let left = records;
	/** @param {any} given */
	const handle = async (given) => {
		await store(given);
		left -= method === "run" ? 1 : given.length;
		if (left <= 0) consumer.stop();
	};
	await timed(() => method === "run" ? consumer.run(handle) : consumer.runBatches(handle, { limit: BATCH_RECORDS }));
	return await countStored(copies) - before;
}

/** @param {string} counted */
async function countInKafka(counted) {
	const admin = kafka.admin();
	await admin.connect();
	return sum((await admin.fetchTopicOffsets(counted)).map((/** @type {any} */ { high }) => Number(high)));
}

/**
 * Times a new group's consumer from its join until `handle` returns true.
 * @param {(batch: any, consumer: any) => Promise<boolean> | boolean} handle
 */
async function consumeKafka(handle) {
	const consumer = kafka.consumer({ groupId: randomUUID() }), { promise, resolve, reject } = Promise.withResolvers();
	consumer.on(consumer.events.CRASH, (event) => reject(event.payload.error));
	await consumer.connect();
	await consumer.subscribe({ topic: name, fromBeginning: true });
	// This call returns when the consumer has joined its group.
	await consumer.run({ autoCommit: false, async eachBatch({ batch }) {
		if (await handle(batch, consumer)) resolve(undefined);
	} });
	await timed(() => promise);
}

/** @type {Record<string, () => Promise<number>>} Each side returns the number of records that it read or stored. */
const sides = {
	async follow() {
		let size = 0;
		await timed(async () => {
			for await (const batch of topic.follow()) {
				for (const record of batch) size += record.data.length;
				if (size >= records * RECORD_BYTES) break;
			}
		});
		return size / RECORD_BYTES;
	},
	async read() {
		let size = 0;
		await timed(async () => {
			for await (const record of topic.read()) size += record.data.length;
		});
		return size / RECORD_BYTES;
	},
	async consumer() {
		const consumer = topic.consumer("positions");
		let count = 0;
		await timed(() => consumer.run(() => {
			if (++count === records) consumer.stop();
		}));
		return count;
	},
	async batches() {
		const consumer = topic.consumer("positions");
		let size = 0;
		await timed(() => consumer.runBatches((batch) => {
			for (const record of batch) size += record.data.length;
			if (size >= records * RECORD_BYTES) consumer.stop();
		}));
		return size / RECORD_BYTES;
	},
	append() {
		return timeWriter(async (messages) => {
			for (const [{ key, value }] of slice(messages, 1)) await topic.append(value, { key });
		});
	},
	append_many() {
		return timeWriter(async (messages) => {
			for (const part of slice(messages, BATCH_RECORDS)) {
				await topic.appendMany(part.map(({ value }) => value), { keys: part.map(({ key }) => key) });
			}
		});
	},
	producer() {
		const producer = topic.producer();
		return timeWriter(async (messages) => {
			for (let sent = 0; sent < records; sent++) {
				const { key, value } = messages[sent % messages.length];
				await producer.send(value, { key });
			}
			await producer.flush();
		});
	},
	batches_append() {
		return copy("runBatches", (batch) =>
			copies.appendMany(batch.map(({ data }) => data), { keys: batch.map(findKey) }));
	},
	batches_send() {
		const producer = copies.producer();
		return copy("runBatches", async (batch) => {
			for (const record of batch) await producer.send(record.data, { key: findKey(record) });
		});
	},
	run_append() {
		return copy("run", (record) => copies.append(record.data, { key: findKey(record) }));
	},
	run_send() {
		const producer = copies.producer();
		return copy("run", (record) => producer.send(record.data, { key: findKey(record) }));
	},
	async kafka_read() {
		let size = 0;
		await consumeKafka((batch) => {
			for (const message of batch.messages) size += message.value.length;
			return size >= records * RECORD_BYTES;
		});
		return size / RECORD_BYTES;
	},
	async kafka_producer() {
		const producer = kafka.producer(), messages = makeMessages(), before = await countInKafka(name);
		await producer.connect();
		await timed(async () => {
			for (const part of slice(messages, 1000)) await producer.send({ topic: name, acks: 1, messages: part });
		});
		return await countInKafka(name) - before;
	},
	async kafka_pipeline() {
		const producer = kafka.producer(), output = `${name}1`, before = await countInKafka(output);
		let left = records;
		await producer.connect();
		await consumeKafka(async (batch, consumer) => {
			for (let first = 0; first < batch.messages.length; first += BATCH_RECORDS) {
				const part = batch.messages.slice(first, first + BATCH_RECORDS);
				const offset = String(Number(part.at(-1).offset) + 1);
				const pairs = part.map(({ key, value }) => ({ key, value }));
				await producer.send({ topic: output, acks: 1, messages: pairs });
				await consumer.commitOffsets([{ topic: name, partition: batch.partition, offset }]);
				left -= part.length;
			}
			return left <= 0;
		});
		return await countInKafka(output) - before;
	},
};

const counted = await sides[work]();
if (counted !== records) throw new Error(`${work} counted ${counted} records instead of ${records}`);
process.exit();
