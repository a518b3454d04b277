// usage: consumer.mjs URL DIRECTORY ROLE SHARE SHARES; see ../consumers.sh.
import { setTimeout as sleep } from "node:timers/promises";
import { Topic } from "../../../../client/node/index.cjs";

const [url, directory, role, ...share] = process.argv.slice(2);

await new Topic(url).consumer(directory, { share: share.map(Number) }).run(async (record) => {
	if (role === "slow") await sleep(50);
	if (role === "hung" && record.data.toString() === "hang") await sleep(3_600_000);
});
