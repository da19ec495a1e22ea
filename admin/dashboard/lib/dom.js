// Elements. What comes from clients goes into text nodes and attributes only.

const SVG = "http://www.w3.org/2000/svg";

// Control characters, line separators and bidirectional marks could hide or
// reorder text, so that one client id looks like another.
const UNSAFE = /[\p{Cc}\p{Bidi_Control}\u2028\u2029\ufeff]/gu;
const LAYOUT = /[\t\n]/;
const LABELS = ["title", "aria-label", "data-key"];

const escapeOne = (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`;

/** Writes unsafe characters as \uXXXX; `multiline` keeps tabs and newlines. */
export const escaped = (text, multiline = false) =>
  String(text).replace(UNSAFE, (c) => multiline && LAYOUT.test(c) ? c : escapeOne(c));

// A page shows no spaces around a name, and several as one. The other characters look like a space, or like nothing.
const UNSEEN = / {2,}|^\s|\s$|[\u00a0\u00ad\u200b\u2060]/g;

/** Writes those as \uXXXX too, so that two names never look the same. Anything but a string is returned as it is. */
export const nameText = (name) =>
  typeof name === "string" ? name.replace(UNSEEN, (run) => [...run].map(escapeOne).join("")) : name;

const handlers = new WeakMap();  // element → {type: function}; patch() replaces them

function listen(element, type, handler) {
  if (!handlers.has(element)) handlers.set(element, {});
  const own = handlers.get(element);
  if (!(type in own)) element.addEventListener(type, (event) => own[type]?.(event));
  own[type] = handler;
}

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes ?? {})) {
    if (value === undefined || value === null || value === false) continue;
    if (name.startsWith("on")) listen(element, name.slice(2), value);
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

/** Only nodes of one kind are turned into each other. A control never becomes another one. */
const kindOf = (node) =>
  `${node.nodeName} ${node.getAttribute?.("data-key") ?? node.getAttribute?.("href") ?? ""} ${
    node.nodeName === "BUTTON" ? node.textContent : ""}`;

function morphChildren(element, wanted) {
  const unused = new Map();  // kind → nodes, in order
  for (const node of element.childNodes) {
    const kind = kindOf(node);
    if (!unused.has(kind)) unused.set(kind, []);
    unused.get(kind).push(node);
  }
  const next = [...wanted.childNodes].map((node) => {
    const old = unused.get(kindOf(node))?.shift();
    return old ? morph(old, node) : node;
  });
  for (const node of [...unused.values()].flat()) node.remove();
  let at = element.firstChild;
  for (const node of next) {
    if (node === at) at = at.nextSibling;
    else element.insertBefore(node, at);
  }
}

function morph(node, wanted) {
  if (node instanceof Text) {
    if (node.data !== wanted.data) node.data = wanted.data;
    return node;
  }
  for (const name of node.getAttributeNames()) if (!wanted.hasAttribute(name)) node.removeAttribute(name);
  for (const {name, value} of wanted.attributes) {
    if (node.getAttribute(name) === value) continue;
    if (name === "style") node.style.cssText = value;  // the content security policy forbids the attribute
    else node.setAttribute(name, value);
  }
  for (const type of Object.keys({...handlers.get(node), ...handlers.get(wanted)}))
    listen(node, type, handlers.get(wanted)?.[type]);
  morphChildren(node, wanted);
  return node;
}

/**
 * Makes an element's content equal to `children` with the fewest changes, so
 * that the focus and a selection survive a refresh. The caller must keep no
 * reference to a child. Siblings that can come and go need a data-key.
 */
export function patch(element, ...children) {
  morphChildren(element, put(element.cloneNode(), ...children));
  return element;
}

/** The same for the element itself. If its focused control goes, the one in that place gets the focus. */
export function renew(element, wanted) {
  const controls = () => [...element.querySelectorAll("a, button, input")];
  const held = controls().indexOf(document.activeElement);
  morph(element, wanted);
  if (held >= 0 && !element.contains(document.activeElement)) controls()[held]?.focus();
}

/**
 * Sets text only when it is another one: nothing flickers, nothing is read out
 * again.
 */
export function setText(element, text) {
  const wanted = escaped(text);
  if (element.textContent !== wanted) element.textContent = wanted;
}
