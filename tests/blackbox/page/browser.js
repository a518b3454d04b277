// Pages in headless Chromium. A script error, a CSP violation or a request outside the page's URL fails the test.
import assert from "node:assert/strict";
import { chromium } from "playwright-core";
import { build } from "./broker.js";

/** @import {Page} from "playwright-core" */

export const PHONE = { viewport: { width: 360, height: 740 }, hasTouch: true, isMobile: true };
export const WIDE_PHONE = { ...PHONE, viewport: { width: 390, height: 844 } };
export const browser = await chromium.launch({
	executablePath: process.env.CHROMIUM,
	args: ["--disable-gpu", "--disable-quic", "--no-proxy-server",
		"--host-resolver-rules=MAP other.test 127.0.0.1, MAP broker.internal 127.0.0.1, " +
		"MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"],
});

/**
 * @param {string} url
 * @param {import("playwright-core").BrowserContextOptions} options
 * @param {(page: Page) => Promise<void>} use
 */
export async function withPage(url, options, use) {
	const page = await browser.newPage({ viewport: { width: 1280, height: 900 }, ...options });
	const faults = [];
	page.setDefaultTimeout(60000);
	page.on("pageerror", (error) => faults.push(error.message));
	page.on("console", (message) =>
		/Content.Security.Policy|Trusted|attribute/.test(message.text()) && faults.push(message.text()));
	page.on("request", (request) =>
		(request.url().startsWith(url) && request.method() === "GET") || faults.push(request.url()));
	try {
		await page.goto(url);
		await page.locator("main").waitFor();
		await use(page);
	} finally {
		await page.close();
		assert.deepEqual(faults, []);
	}
}

/**
 * Waits until a matching element has the text.
 * @param {Page} page
 * @param {string} selector
 * @param {string | RegExp} hasText
 */
export function see(page, selector, hasText) {
	return page.locator(selector, { hasText }).first().waitFor();
}

/**
 * The texts of a table's row, by column title.
 * @param {Page} page
 * @param {string} selector
 */
export function readRow(page, selector) {
	return page.locator(selector).evaluate((row) => Object.fromEntries([...row.cells].map((cell) =>
		[row.closest("table").rows[0].cells[cell.cellIndex].textContent, cell.textContent])));
}

/** Runs in the page. Lists the numbers that are broken into lines or reach beyond their card. */
function listCutNumbers() {
	const walker = document.createTreeWalker(document.querySelector("main"), NodeFilter.SHOW_TEXT);
	const range = document.createRange();
	const cut = [];
	while (walker.nextNode()) {
		const node = walker.currentNode;
		const box = node.parentElement.closest(".scroll, .card")?.getBoundingClientRect();
		for (const { 0: number, index } of node.data.matchAll(/\d[\d,.]*/g)) {
			range.setStart(node, index);
			range.setEnd(node, index + number.length);
			const lines = [...range.getClientRects()];
			if (lines.length > 1 || lines.some((line) => line.left < box.left - 1 || line.right > box.right + 1))
				cut.push(number);
		}
	}
	return cut;
}

/** Runs in the page. Lists the parts of the banner that hide some of their height. */
function listCutBanner() {
	return [...document.querySelectorAll("#health, #health > *")]
		.filter((part) => part.scrollHeight > part.clientHeight + 1).map((part) => part.id);
}

/**
 * Also checks that the page needs no horizontal scrolling, and cuts neither a number nor the banner.
 * @param {Page} page
 * @param {string} name
 */
export async function takeScreenshot(page, name) {
	await page.screenshot({ path: `${build}/screenshots/${name}.png`, fullPage: true, caret: "initial" });
	assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), page.viewportSize().width);
	assert.deepEqual(await page.evaluate(listCutNumbers), []);
	assert.deepEqual(await page.evaluate(listCutBanner), []);
}
