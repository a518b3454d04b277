// The method names for `using` and `await using`. Before Node.js 18.18, compilers use the registered symbols instead.
"use strict";

/** @type {typeof Symbol.dispose} */
const dispose = Symbol.dispose ?? Symbol.for("Symbol.dispose");
/** @type {typeof Symbol.asyncDispose} */
const asyncDispose = Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose");

module.exports = /** @type {Pick<SymbolConstructor, "dispose" | "asyncDispose">} */ ({ asyncDispose, dispose });
