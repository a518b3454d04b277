// A user's program. tsc must reject each line that is marked, and accept the program without them.
import { Refused, Topic } from "logbroker";
import { startBroker } from "logbroker/testing";

export async function store(events: Topic): Promise<number> {
	await events.append(7); // wrong
	await events.append("order 7", { ack: "flushed" }); // wrong
	console.log(events.append("order 7").offset); // wrong
	await events.appendMany([Buffer.from("one"), "two"], { keys: ["alice", "bob"], ack: "forced" });
	const producer = events.producer();
	await producer.send("order 7", { key: "alice" });
	await producer.send("order 7", { partition: 1 }); // wrong
	try {
		return (await events.append("order 7", { signal: AbortSignal.timeout(100) })).offset;
	} catch (error) {
		if (error instanceof Refused) return error.status;
		throw error;
	}
}

export async function dispose(url: string, key: string | null): Promise<void> {
	await using events = new Topic(url, { socket: "gateway.sock", warn: (text) => console.warn(text.trim()) });
	await using producer = events.producer({ detached: true });
	await using follower = events.follow({ position: null });
	await producer.send("order 7", { key });
	await events.appendMany(["order 7"], { key }); // wrong
	follower.stop();
}

export async function test(): Promise<void> {
	await using broker = await startBroker(["raw=4", "dead"], { json: true });
	await new Topic(broker.url("raw")).append("7");
	broker.url(4); // wrong
}

export async function load(events: Topic): Promise<void> {
	for await (const batch of events.follow({ file: "sink.pos", since: new Date(), linger: 1000 })) {
		console.log(batch.position.trim(), batch.skipped + 1, batch[0].data.toString("hex"));
		console.log(batch[0].payload); // wrong
	}
}

export async function consume(events: Topic): Promise<void> {
	const { partition, offset } = await events.appendBatch(["one", "two"], { key: "alice" });
	events.read({ partitions: [partition], offsets: { [partition]: offset }, until: new Date() });
	events.follow({ offsets: await events.offsets({ at: "now" }), name: "sink" });
	events.follow({ until: "now" });
	events.follow({ since: Temporal.Now.instant() });
	events.follow({ since: Temporal.Now.plainDateISO() }); // wrong
	events.follow({ at: "now" }); // wrong
	events.consumer("mailer", { share: 1 }); // wrong
	await using consumer = events.consumer("mailer", { share: [1, 3], until: "now" });
	await consumer.run(async (record) => console.log(record.data.toString()));
	await consumer.run((record) => fetch("http://localhost/", { method: "POST", body: record.data }));
	await consumer.run((record) => record.payload); // wrong
	await consumer.runBatches((batch) => batch.map((record) => events.append(record.data)), { limit: 100 });
	await consumer.runBatches((batch) => batch.position); // wrong
	consumer.stop();
}
