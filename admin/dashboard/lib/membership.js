// Dialogs that change the cluster's membership, and the backup download. The
// API only starts a change; the node cards show its progress.
import * as api from "./api.js";
import {h} from "./dom.js";
import {quantity} from "./quantity.js";
import {t} from "./text.js";
import {attempt, button, confirm, dialog, field, input} from "./ui.js";

const NODE_ID_MAX = 63;

export function addNodeDialog(refresh) {
  const id = quantity("count", {name: "id", min: 1, max: NODE_ID_MAX, required: true});
  const address = input({name: "address", required: true, placeholder: "10.0.0.4:7880"});
  const join = async () => {
    await api.post("/cluster/members", {id: id.amount, address: address.value});
    await refresh();
  };
  dialog({
    title: t("member.add"),
    body: [
      h("p", {}, t("member.add.about")),
      h("div", {class: "form"}, field(t("member.id"), id), field(t("member.address"), address)),
    ],
    action: t("member.add"),
    submit: () => attempt(join, t("member.started")),
  });
}

/** Buttons for one member of GET /cluster. */
export function memberButtons(member, refresh) {
  const path = api.path`/cluster/members/${member.id}`;
  const action = (name, request) => button(t(`member.${name}`), () => confirm(
    t(`member.${name}`), t(`member.${name}.ask`, {node: member.node}), t(`member.${name}`),
    () => attempt(request, t("member.started")).then(refresh)));
  const roleChange = member.role === "replica" ? "promote" : "demote";
  return [
    member.state === "active" && action(roleChange, () => api.post(`${path}/${roleChange}`, {})),
    member.state !== "leaving" && action("remove", () => api.remove(path)),
  ];
}

/** The browser saves the file only after it has received all of it. */
async function downloadBackup() {
  const url = URL.createObjectURL(await api.postForBlob("/data/export"));
  h("a", {href: url, download: `avocet-${new Date().toISOString().slice(0, 10)}.backup`}).click();
  URL.revokeObjectURL(url);
}

export const backupDialog = () => dialog({
  title: t("backup"),
  body: h("p", {}, t("backup.about")),
  action: t("backup.download"),
  submit: () => attempt(downloadBackup, t("backup.done")),
});
