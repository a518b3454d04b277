// Uses records.mjs as a library, for records.sh: records_library.mjs copy FROM_URL TO_URL COUNT | cost URL
import { Producer, follow } from "../../client/examples/records.mjs";

async function copy(source, target, left) {
	const producer = await Producer.open(target);
	for await (const batch of follow(source, "position")) {
		for (const record of batch) await producer.send(record.data, record.data);
		await producer.flush();
		if ((left -= batch.length) === 0) return;
	}
}

async function measure(count, step, finish) {
	const began = process.cpuUsage();
	for (let number = 0; number < count; number++) await step(`user-${number}`, "x".repeat(100));
	await finish?.();
	const { user, system } = process.cpuUsage(began);
	return ((user + system) / count).toFixed(1);
}

// Prints the microseconds of processor time for a POST, and for a record.
async function cost(url) {
	const post = (key, body) => fetch(`${url}?key=${key}`, { method: "POST", body });
	await measure(200, post); // loads and compiles fetch
	const producer = await Producer.open(url);
	console.log(await measure(1000, post),
	    await measure(100_000, (key, record) => producer.send(key, record), () => producer.flush()));
}

await { copy, cost }[process.argv[2]](...process.argv.slice(3));
