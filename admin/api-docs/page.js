// Shows the API's description, with a form for each call.

// Keeps the path prefix of a reverse proxy.
const API = location.pathname.replace(/api-docs(\/[^/]*)?$/, "api/v5");

const make = (tag, properties = {}, ...children) => {
  const element = Object.assign(document.createElement(tag), properties);
  element.append(...children);
  return element;
};

/** A value that fits a schema, to begin with. */
function example(schema, all) {
  if (schema.$ref) return example(all[schema.$ref.split("/").pop()], all);
  if (schema.examples) return schema.examples[0];
  for (const name of ["default", "const"]) if (name in schema) return schema[name];
  if (schema.enum) return schema.enum[0];
  if (schema.anyOf) return example(schema.anyOf[0], all);
  if (schema.type === "array") return [example(schema.items, all)];
  if (schema.type !== "object") return { integer: 0, boolean: false }[schema.type] ?? "";
  const names = schema.required ?? Object.keys(schema.properties ?? {});
  return Object.fromEntries(names.map((name) => [name, example(schema.properties[name], all)]));
}

function credentials() {
  const { user, password } = document.forms.who;
  const bytes = new TextEncoder().encode(`${user.value}:${password.value}`);
  return password.value === "" ? {} : { Authorization: `Basic ${btoa(String.fromCharCode(...bytes))}` };
}

async function call(method, path, form, output) {
  const query = new URLSearchParams();
  for (const input of form.querySelectorAll("input")) {
    if (input.dataset.in === "path") path = path.replace(`{${input.name}}`, encodeURIComponent(input.value));
    else if (input.value !== "") query.set(input.name, input.value);
  }
  const body = form.querySelector("textarea")?.value;
  const headers = { ...credentials(), ...(body === undefined ? {} : { "Content-Type": "application/json" }) };
  if (path.includes("%2F")) headers["Avocet-Path"] = `/api/v5${path}`;
  const url = `${API}${path}${query.size ? `?${query}` : ""}`;
  output.hidden = false;
  try {
    const answer = await fetch(url, { method, headers, body, credentials: "omit" });
    const text = await answer.text();
    const json = answer.headers.get("Content-Type")?.startsWith("application/json");
    output.textContent = `${method} ${url}\n${answer.status} ${answer.statusText}\n\n${json ? JSON.stringify(JSON.parse(text), null, 2) : text}`;
  } catch (error) {
    output.textContent = String(error);
  }
}

function formOf(method, path, operation, schemas) {
  const fields = operation.parameters.map((p) =>
    make("label", { title: p.description ?? "" }, p.name,
      Object.assign(make("input", { name: p.name, required: p.in === "path", placeholder: p.example ?? (p.schema.enum ?? []).join(" | ") }))));
  fields.forEach((field, i) => { field.lastChild.dataset.in = operation.parameters[i].in; });
  const form = make("form", {}, make("div", { className: "fields" }, ...fields));
  const body = operation.requestBody?.content["application/json"].schema;
  if (body) {
    const text = JSON.stringify(example(body, schemas), null, 2);
    form.append(make("textarea", { value: text, rows: Math.min(12, text.split("\n").length), spellcheck: false }));
  }
  const output = make("pre", { hidden: true });
  form.append(make("button", {}, "Send"), output);
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    call(method, path, form, output);
  });
  return form;
}

function show({ info, paths, components }) {
  const sections = new Map();
  for (const [path, operations] of Object.entries(paths)) {
    for (const [name, operation] of Object.entries(operations)) {
      const method = name.toUpperCase();
      const [tag] = operation.tags;
      if (!sections.has(tag)) sections.set(tag, make("section", {}, make("h2", {}, tag)));
      const head = make("summary", {}, make("b", {}, method), `${path} `, make("span", {}, operation.summary));
      const details = make("details", {}, head, make("p", {}, operation.description));
      details.addEventListener("toggle", () => details.append(formOf(method, path, operation, components.schemas)), { once: true });
      sections.get(tag).append(details);
    }
  }
  document.getElementById("version").textContent = info.version;
  document.getElementById("operations").replaceChildren(...sections.values());
}

document.forms.who.addEventListener("submit", (event) => event.preventDefault());
document.getElementById("document").href = `${API}/openapi.json`;
show(await (await fetch(`${API}/openapi.json`)).json());
