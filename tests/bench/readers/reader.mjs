#!/usr/bin/env node
// A reader for day.sh and linger.sh: reader.mjs URL follow LINGER_SECONDS, or reader.mjs URL consumer.
import { once } from "node:events";
import { Topic } from "../../../client/node/index.cjs";

const NEWLINE = Buffer.from("\n");
const [url, work, seconds] = process.argv.slice(2);
const topic = new Topic(url);

if (work === "consumer") {
	await topic.consumer("positions").run(() => undefined);
} else {
	for await (const batch of topic.follow({ file: "position", linger: 1000 * Number(seconds) })) {
		const parts = [];
		for (const record of batch) parts.push(record.data, NEWLINE);
		if (!process.stdout.write(Buffer.concat(parts))) await once(process.stdout, "drain");
	}
}
