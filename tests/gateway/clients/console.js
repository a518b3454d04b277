// Runs a script in a page of its own origin in Chromium, and prints what the script logs.
//
//   node console.js LOOPBACK_ADDRESS
//
// Writes the file "origin", and loads the page when the file "script.js" exists.
// If the script leaves the page, this prints the text that the tab shows. Ends on SIGTERM.
import { once } from "node:events";
import fs from "node:fs";
import http from "node:http";
import https from "node:https";
import { createRequire } from "node:module";
import process from "node:process";
import { setTimeout } from "node:timers/promises";

const { chromium } = createRequire(new URL("../../blackbox/page/", import.meta.url))("playwright-core");
// The browser resolves no names, and reaches only loopback addresses.
const browser = await chromium.launch({
	executablePath: process.env.CHROMIUM,
	args: ["--disable-gpu", "--disable-quic", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.*"],
	handleSIGTERM: false,
});
// With the proxy's certificate, the page is on the proxy's site. The browser shares a password only within a site.
const tls = fs.existsSync("logbroker.crt") && { cert: fs.readFileSync("logbroker.crt"), key: fs.readFileSync("logbroker.key") };
const server = tls ? https.createServer(tls) : http.createServer();
server.on("request", (request, response) => response.setHeader("Content-Type", "text/html; charset=utf-8")
	.end(`<script>${fs.readFileSync("script.js", "utf8").replace("//localhost:", "//127.0.0.1:")}</script>`));
await once(server.listen(0, process.argv[2]), "listening");
const origin = `${tls ? "https" : "http"}://${process.argv[2]}:${server.address().port}`;
const context = await browser.newContext({ ignoreHTTPSErrors: true });
const page = await context.newPage();

page.on("console", (message) => message.type() === "log" ? process.stdout.write(message.text()) : console.error(message.text()));
page.on("pageerror", (error) => console.error(error));
page.on("load", async () => page.url().startsWith(origin) || process.stdout.write(await page.locator("pre").textContent()));
process.on("SIGTERM", () => browser.close().then(() => process.exit()));
fs.writeFileSync("origin", origin);
while (!fs.existsSync("script.js"))
	await setTimeout(50);
// A user who has logged in at the proxy has opened one of its URLs before.
if (fs.existsSync("login"))
	await (await context.newPage()).goto(fs.readFileSync("login", "utf8"), { timeout: 0 });
await page.goto(origin, { waitUntil: "commit", timeout: 0 });
