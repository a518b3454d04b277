// Runs a script in a page of its own origin in Chromium, and prints what the script logs.
//
//   node console.js SCRIPT
//
// Writes the file "origin", and loads the page after a line of input. Creates "connected" when the script's request has
// an answer. Ends with its input.
import { once } from "node:events";
import fs from "node:fs";
import http from "node:http";
import { argv, stdin, stdout } from "node:process";
import { browser } from "../page/browser.js";

// The browser of the tests resolves no names.
const script = fs.readFileSync(argv[2], "utf8").replace("//localhost:", "//127.0.0.1:");
const server = http.createServer((request, response) =>
	response.setHeader("Content-Type", "text/html").end(`<script>${script}</script>`));
await once(server.listen(0, "127.0.0.1"), "listening");
const origin = `http://127.0.0.1:${server.address().port}`;
const page = await browser.newPage();
const ended = once(stdin, "end");

page.on("console", (message) => message.type() === "log" ? stdout.write(message.text()) : console.error(message.text()));
page.on("response", (response) => response.request().resourceType() === "eventsource" && fs.writeFileSync("connected", ""));
stdin.once("data", () => page.goto(origin));
fs.writeFileSync("origin", origin);
await ended;
await browser.close();
server.close();
