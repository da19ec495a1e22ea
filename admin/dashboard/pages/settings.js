import {parameterAmong} from "../lib/address.js";
import * as api from "../lib/api.js";
import {h} from "../lib/dom.js";
import {matching} from "../lib/search.js";
import {t} from "../lib/text.js";
import {attempt, badge, button, code, dialog, field, input, localTable, rememberedChoice, search, select} from "../lib/ui.js";
import {sizeText} from "../lib/units.js";

const KINDS = ["cluster", "set", "all"];

const pathOf = (option) => api.path`/configs_reset/${option.name}`;
const isSwitch = (option) => typeof option.value === "boolean";
const SIZE_NAME = /(_bytes|_size|_disk|_memory|(size|memory)_limit)$/;

/** As the guides write it: 20GB, and not 20000000000. */
function textOf({name, value}) {
  if (!Number.isInteger(value) || value < 1000 || !SIZE_NAME.test(name)) return String(value ?? "");
  return sizeText(value);
}

const valueOf = ({name, value, effective = value}) =>
  effective === value ? textOf({name, value}) || "–" : `${value} (${effective})`;

function changeDialog(option, refresh) {
  const value = isSwitch(option) ?
    select([["true", t("settings.on")], ["false", t("settings.off")]], {value: String(option.value)}) :
    input({name: option.name, value: textOf(option), required: true});
  dialog({
    title: option.name,
    body: [
      h("p", {}, option.description), h("p", {class: "quiet"}, t("settings.change.about")),
      field(t("settings.value"), value)
    ],
    action: t("save"),
    submit: () =>
      attempt(() => api.change("/configs", {[option.name]: value.value}), t("saved")).then((good) => {
        refresh();
        return good;
      }),
  });
}

const reset = (option, refresh) =>
  attempt(() => api.post(pathOf(option), {}), t("settings.reset.done")).then(refresh);

/** Where the value comes from; a file's name without its folders. */
const sourceOf = (option) => option.source === "file" ?
  h("span", {title: option.file}, `${option.file.split("/").pop()}:${option.line}`) :
  badge(t(`settings.from.${option.source}`), option.source === "cluster" && "rust");

export default {
  group: "tools",
  place: 3,
  icon: "settings",
  needs: "GET /configs",
  open(page) {
    let all = [];
    let which = parameterAmong("show", KINDS);
    const name = search(t("settings.search"), () => rows.restart(found()));
    const rows = localTable({
      label: t("menu.settings"),
      key: (o) => o.name,
      columns: [
        {title: t("name"), kind: "long", show: (o) => [code(o.name), h("small", {}, o.description)]},
        {title: t("settings.value"), kind: "long", show: (o) => valueOf(o)},
        {title: t("settings.source"), show: sourceOf},
        {
          title: "",
          kind: "actions",
          show: (o) => api.mayChange() && o.change === "cluster" ?
            [
              o.source === "cluster" && button(t("settings.reset"), () => reset(o, refresh), {kind: "quiet"}),
              button(t("change"), () => changeDialog(o, refresh), {kind: "quiet"}),
            ] :
            h("small", {}, t(`settings.by.${o.change}`))
        },
      ],
    });
    const found = () => matching(all, name.value.trim())
      .filter((o) => which === "all" || (which === "set" ? o.source !== "default" : o.change === "cluster"));
    const refresh = async () => {
      all = await api.get("/configs");
      await rows.update(found());
    };
    const kinds = rememberedChoice(
      "show", t("settings.show"), KINDS.map((w) => [w, t(`settings.show.${w}`)]), which, (w) => {
        which = w;
        rows.restart(found());
      });
    page.root.append(
      h("p", {class: "lead"}, t("settings.lead")),
      h("section", {class: "panel"}, h("header", {}, h("div", {class: "filters"}, name, kinds)),
        rows.element));
    page.every(5, refresh);
  },
};
