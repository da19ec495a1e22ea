// Elements. What comes from clients goes into text nodes and attributes only.

const SVG = "http://www.w3.org/2000/svg";

// Control characters, line separators and bidirectional marks could hide or
// reorder text, so that one client id looks like another.
const UNSAFE = /[\p{Cc}\p{Bidi_Control}\u2028\u2029\ufeff]/gu;
const LAYOUT = /[\t\n]/;
const LABELS = ["title", "aria-label"];

const escapeOne = (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`;

/** Writes unsafe characters as \uXXXX; `multiline` keeps tabs and newlines. */
export const escaped = (text, multiline = false) =>
  String(text).replace(UNSAFE, (c) => multiline && LAYOUT.test(c) ? c : escapeOne(c));

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes ?? {})) {
    if (value === undefined || value === null || value === false) continue;
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (name === "value") element.value = value;
    else if (LABELS.includes(name)) element.setAttribute(name, escaped(value));
    else element.setAttribute(name, value === true ? "" : value);
  }
  put(element, ...children);
  return element;
}

/** h("button", {class: "quiet", onclick: f}, "Text", child, …) */
export function h(tag, attributes, ...children) {
  return fill(document.createElement(tag), attributes, children);
}

/** The same for SVG. */
export function svg(tag, attributes, ...children) {
  return fill(document.createElementNS(SVG, tag), attributes, children);
}

/** Appends; arrays are flattened, null, undefined and false are left out. */
export function put(element, ...children) {
  for (const child of children.flat(Infinity)) {
    if (child === null || child === undefined || child === false) continue;
    element.append(child instanceof Node ? child : escaped(child, element.tagName === "PRE"));
  }
  return element;
}

/** Replaces what is in an element. */
export function show(element, ...children) {
  element.replaceChildren();
  return put(element, ...children);
}

/**
 * Sets text only when it is another one: nothing flickers, nothing is read out
 * again.
 */
export function setText(element, text) {
  const wanted = escaped(text);
  if (element.textContent !== wanted) element.textContent = wanted;
}
