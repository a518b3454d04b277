// Follows a stream with the npm client and prints its text. After a 409 it prints "refused" and ends.
//
//   node follower.js URL long-poll|sse [AUTHORIZATION]
import { argv, stdout } from "node:process";
import { setTimeout } from "node:timers/promises";
import { stream } from "@durable-streams/client";

const [url, live, authorization] = argv.slice(2);
let offset = "-1";

async function follow() {
	const response = await stream({ url, offset, live, headers: authorization ? { authorization } : {} });
	let open = true;
	response.subscribeText((chunk) => {
		if (open) {
			stdout.write(chunk.text);
			offset = chunk.offset;
		}
	});
	await response.closed.finally(() => open = false);
}

// The client repeats a failed request, but not an answer that is cut. Its caller then continues at the last chunk's position.
for (;;) {
	try {
		await follow();
	} catch (error) {
		if (error.status === 409)
			break;
		if (error.status)
			throw error;
		console.error(String(error));
	}
	await setTimeout(300);
}
console.log("refused");
