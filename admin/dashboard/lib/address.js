// The address is #/PAGE/ARGUMENTS?PARAMETERS. The parameters hold the searches and the pages of lists,
// so that Back, a reload and a copied link show the same rows.

function split() {
  const [path, ...query] = location.hash.split("?");
  return [path, new URLSearchParams(query.join("?"))];
}

/** In an address that the user has typed, a percent sign may stand for itself. */
function decode(segment) {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

/** The page's name and its arguments. */
export const segments = () => split()[0].replace(/^#\/?/, "").split("/").map(decode);

/** @returns {string} empty if the address lacks it */
export const parameter = (name) => split()[1].get(name) ?? "";

/** One of `values`; by default, the first. */
export const parameterAmong = (name, values) => values.find((one) => String(one) === parameter(name)) ?? values[0];

/** Adds no entry to the browser's history. An empty value removes the parameter. */
export function setParameter(name, value) {
  if (parameter(name) === String(value)) return;
  const [path, query] = split();
  if (value === "") query.delete(name);
  else query.set(name, value);
  history.replaceState(null, "", (path || "#/") + (query.size > 0 ? `?${query}` : ""));
}

/**
 * Makes a control begin with a parameter's value, and keep that up to date.
 * @template {HTMLInputElement | HTMLSelectElement} Control
 * @param {string} name
 * @param {Control} control
 */
export function remembered(name, control) {
  const wanted = parameter(name);
  const isBox = control.type === "checkbox";
  if (isBox) control.checked = wanted !== "";
  else if (control.options) control.value = parameterAmong(name, [...control.options].map((o) => o.value));
  else control.value = wanted;
  const store = () => control.isConnected && setParameter(name, isBox ? (control.checked ? "true" : "") : control.value);
  for (const type of ["input", "change"]) control.addEventListener(type, store);
  return control;
}
