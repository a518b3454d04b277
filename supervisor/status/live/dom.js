// Updates the document in place, so that focus and selected text survive. No string is ever parsed as markup.

/**
 * @param {string} selector
 * @param {ParentNode} parent
 */
export function find(selector, parent = document) {
	const element = parent.querySelector(selector);
	if (!element)
		throw new Error(`The page has no ${selector}`);
	return /** @type {HTMLElement} */ (element);
}

/**
 * @param {Element} element
 * @param {string} text
 */
export function setText(element, text) {
	if (element.textContent !== text)
		element.textContent = text;
}

/**
 * Gives the parent one child per item, and reuses the children that it has.
 * @template T
 * @param {Element} parent
 * @param {string} tag
 * @param {T[]} items
 * @param {(child: Element, item: T) => void} update
 */
export function setChildren(parent, tag, items, update) {
	while (parent.children.length > items.length)
		parent.lastElementChild?.remove();
	items.forEach((item, i) => update(parent.children[i] ?? parent.appendChild(document.createElement(tag)), item));
}
