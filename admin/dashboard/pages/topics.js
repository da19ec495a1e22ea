import * as api from "../lib/api.js";
import {h, patch, setText} from "../lib/dom.js";
import {number} from "../lib/format.js";
import {t} from "../lib/text.js";
import {badge, code, empty, search} from "../lib/ui.js";

const MOST = 10000;  // topics read

/** A level of topics: {name, under: Map of names to levels, places: Set, count}. */
const level = (name) => ({name, under: new Map(), places: new Set(), count: 0});

/**
 * Levels of all rows of GET /topics. A shared subscription's first level is its
 * group: "$share/workers".
 */
function treeOf(rows) {
  const root = level("");
  for (const {topic, node, session} of rows) {
    const shared = /^(\$share\/[^/]+)\/(.*)$/s.exec(topic);
    const names = shared ? [shared[1], ...shared[2].split("/")] : topic.split("/");
    let at = root;
    for (const name of names) {
      if (!at.under.has(name)) at.under.set(name, level(name));
      at = at.under.get(name);
    }
    if (at.places.size === 0)
      for (let up = root, i = 0; i <= names.length; up = up.under.get(names[i++])) up.count++;
    at.places.add(node ?? session);
  }
  return root;
}

/**
 * Deeper levels are made when somebody opens them.
 * @param {{isOpen: (path: string) => boolean, toggled: (path: string, open: boolean) => void}} view
 */
function branch(one, path, view) {
  const name = [
    code(one.name === "" ? "“”" : one.name),
    one.places.size > 0 && [" ", [...one.places].sort().map((p) => badge(p))]
  ];
  if (one.under.size === 0) return h("li", {class: "leaf", "data-key": path}, name);
  const open = view.isOpen(path);
  return h(
    "li", {"data-key": path},
    h("details", {open, ontoggle: ({target}) => target.open === open || view.toggled(path, target.open)},
      h("summary", {}, name, " ", h("small", {}, number(one.count))), h("ul", {}, open && branches(one, path, view))));
}

const branches = (one, path, view) => [...one.under.values()]
                                        .sort((a, b) => a.name.localeCompare(b.name, undefined, {numeric: true}))
                                        .map((l) => branch(l, `${path}/${l.name}`, view));

export default {
  group: "messages",
  place: 2,
  icon: "topics",
  needs: "GET /topics",
  open(page) {
    const tree = h("ul", {class: "tree"});
    const said = h("p", {class: "lead", role: "status"});
    const filter = search(t("topics.filter"), () => draw());
    let rows = [];
    const chosen = new Map();  // path → whether the user has opened or closed it
    page.root.append(
      said, h("section", {class: "panel"}, h("header", {}, h("div", {class: "filters"}, filter)), tree));

    function draw() {
      const wanted = rows.filter((row) => row.topic.includes(filter.value.trim()));
      const root = treeOf(wanted);
      const view = {
        isOpen: (path) => chosen.get(path) ?? root.count <= 40,
        toggled: (path, open) => chosen.set(path, open) && draw(),
      };
      patch(tree, wanted.length === 0 ? h("li", {}, empty(t("topics.none"))) : branches(root, "", view));
    }

    page.every(10, async () => {
      const {data, meta} = await api.get(`/topics?limit=${MOST}`);
      setText(
        said,
        t(meta.hasnext ? "topics.first" : "topics.about", {n: new Set(data.map((row) => row.topic)).size}));
      rows = data;
      draw();
    });
  },
};
