// A site with node:http; see run.py. Its argument is the port.
import { createServer } from "node:http";
import { buffer } from "node:stream/consumers";
import { LogbrokerError, Topic } from "../../../client/node/index.cjs";

const events = new Topic("http://localhost:9094/topics/events");

createServer(async (request, response) => {
	if (request.url !== "/events") {
		response.end("home");
		return;
	}
	try {
		const place = await events.append(await buffer(request));
		response.end(`Stored ${place.partition} ${place.offset}`);
	} catch (error) {
		if (!(error instanceof LogbrokerError)) throw error;
		response.writeHead(503).end(`${error.name} ${error.message}`);
	}
}).listen(Number(process.argv[2]), "127.0.0.1");
