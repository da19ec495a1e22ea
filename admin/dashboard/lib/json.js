// JSON that keeps its numbers. JSON.parse() rounds integers beyond 2^53, such as order ids.

const TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[[\]{},:]|[^\s[\]{},:]+/g;
const INDENT_MAX = 32;  // levels; deeper ones would make the text grow quadratically

/**
 * Changes only the white space between the tokens. Throws if the text is not JSON.
 * @param {string} text
 */
export function indentJson(text) {
  JSON.parse(text);
  let depth = 0;
  const newline = (step) => `\n${"  ".repeat(Math.min(depth += step, INDENT_MAX))}`;
  return text.match(TOKENS).map((token) => {
    if (token === "{" || token === "[") return token + newline(1);
    if (token === "}" || token === "]") return newline(-1) + token;
    if (token === ",") return token + newline(0);
    return token === ":" ? ": " : token;
  }).join("");
}

/**
 * Parses a user's text for a request. Throws if an old browser cannot keep one of its integers.
 * @param {string} text
 */
export const parseExactly = (text) => JSON.parse(
  text, (_, value, context) => Number.isInteger(value) && !Number.isSafeInteger(value) ? JSON.rawJSON(context.source) : value);
