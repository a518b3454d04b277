// One side of a row of libraries.sh: side.mjs WORK RECORDS ADDRESS TOPIC.
import { randomUUID } from "node:crypto";
import { createRequire } from "node:module";
import { Topic } from "../../../client/node/index.cjs";

const { Kafka, logLevel } = createRequire(import.meta.url)("kafkajs"); // Only `require` looks at NODE_PATH.
const RECORD_BYTES = 100;
const [work, recordsText, address, name] = process.argv.slice(2);
const records = Number(recordsText);
const topic = new Topic(`http://${address}/topics/${name}`);
const kafka = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING });
const messages = Array.from({ length: 1000 }, (_, n) => {
	const user = `user${String(n).padStart(3, "0")}`;
	return { key: Buffer.from(user), value: Buffer.from(JSON.stringify({ user, text: "x".repeat(72) })) };
});

/** @param {number[]} numbers */
const sum = (numbers) => numbers.reduce((total, number) => total + number, 0);

/** @param {() => Promise<unknown>} run */
async function timed(run) {
	const began = performance.now(), usage = process.cpuUsage();
	await run();
	console.log(`record_ns ${1e6 * (performance.now() - began) / records}`);
	const { user, system } = process.cpuUsage(usage);
	console.log(`cpu_ns ${1e3 * (user + system) / records}`);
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
	async producer() {
		const countStored = async () => sum(Object.values(await topic.offsets({ at: "now" })));
		const producer = topic.producer(), before = await countStored();
		await timed(async () => {
			for (let sent = 0; sent < records; sent++) {
				const { key, value } = messages[sent % messages.length];
				await producer.send(value, { key });
			}
			await producer.flush();
		});
		return await countStored() - before;
	},
	async kafka_read() {
		const consumer = kafka.consumer({ groupId: randomUUID() });
		let size = 0, finish;
		const finished = new Promise((resolve, reject) => {
			finish = resolve;
			consumer.on(consumer.events.CRASH, (event) => reject(event.payload.error));
		});
		await consumer.connect();
		await consumer.subscribe({ topic: name, fromBeginning: true });
		// This call returns when the consumer has joined its group.
		await consumer.run({ autoCommit: false, async eachBatch({ batch }) {
			for (const message of batch.messages) size += message.value.length;
			if (size >= records * RECORD_BYTES) finish();
		} });
		await timed(() => finished);
		return size / RECORD_BYTES;
	},
	async kafka_producer() {
		const producer = kafka.producer(), admin = kafka.admin();
		const countStored = async () => sum((await admin.fetchTopicOffsets(name)).map(({ high }) => Number(high)));
		await Promise.all([producer.connect(), admin.connect()]);
		const before = await countStored();
		await timed(async () => {
			for (let sent = 0; sent < records; sent += messages.length) {
				await producer.send({ topic: name, acks: 1, messages: messages.slice(0, records - sent) });
			}
		});
		return await countStored() - before;
	},
};

const counted = await sides[work]();
if (counted !== records) throw new Error(`${work} counted ${counted} records instead of ${records}`);
process.exit();
