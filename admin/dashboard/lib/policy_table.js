// The policies that apply to several queues.
import * as api from "./api.js";
import {h} from "./dom.js";
import {keyword} from "./keywords.js";
import {may} from "./permissions.js";
import {isWideScope, policyDialog, scopeText} from "./policy.js";
import {t} from "./text.js";
import {attempt, button, confirm, localTable, section} from "./ui.js";

/** $share is always listed, because its policy applies to all queues. */
async function readPolicies() {
  const rows = [];
  for (let page = 1, more = true; more; page++) {
    const {data, meta} = await api.get(`/shared_policies${api.query({page, limit: 1000})}`);
    rows.push(...data.filter((row) => isWideScope(row.subscription)));
    more = meta.hasnext;
  }
  return rows.some((row) => row.subscription === "$share") ? rows : [{subscription: "$share"}, ...rows];
}

function describe({setting}) {
  if (setting === undefined) return h("span", {class: "quiet"}, t("policies.unset"));
  return [
    h("p", {class: "keywords"}, Object.entries(setting).map((pair) => keyword("samp", ...pair))),
    setting.declared && h("p", {class: "warning"}, t("policies.declared")),
  ];
}

export function policiesPanel() {
  const remove = ({subscription}) => confirm(
    t("policies.delete"), t("policies.delete.ask", {subscription}), t("delete"),
    () => attempt(() => api.remove(api.path`/shared_groups/${subscription}`), t("saved")).then(refresh));
  const rows = localTable({
    name: "policies",
    minor: true,
    limit: 10,
    label: t("policies"),
    key: (row) => row.subscription,
    columns: [
      {
        title: t("policies.scope"),
        kind: "long",
        show: ({subscription}) => [h("samp", {}, subscription), h("small", {}, scopeText(subscription))],
      },
      {title: t("policies.policy"), kind: "long main", show: describe},
      {
        title: "",
        kind: "actions",
        show: (row) => may("PUT /shared_groups/{subscription}") && [
          button(t("policy"), () => policyDialog(row.subscription, refresh), {kind: "quiet"}),
          row.setting && button(t("delete"), () => remove(row), {kind: "quiet"}),
        ],
      },
    ],
  });
  const refresh = async () => rows.update(await readPolicies());
  return {element: section(t("policies"), rows.element), refresh};
}
