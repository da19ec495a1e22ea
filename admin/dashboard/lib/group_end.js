/** The dialogs that delete a group without members, or move its jobs. Both show a dry run first. */
import * as api from "./api.js";
import {onThisPage} from "./clicks.js";
import {h} from "./dom.js";
import {number} from "./format.js";
import {t} from "./text.js";
import {attempt, check, dialog, facts, field, input, say} from "./ui.js";

const COUNTS = ["moved", "copies", "dead_letters", "discarded", "unknown"];

/**
 * @param {{subscription: string, policy: {declared: boolean}}} group
 * @param {"delete" | "move"} verb
 */
export function endGroupDialog({subscription, policy: {declared}}, verb) {
  const title = t(`groupend.${verb}`);
  const to = input({required: true, placeholder: "$queue/jobs/#"});
  const discard = check(t("groupend.discard"), {checked: false});
  /** @param {boolean} dryRun */
  const send = (dryRun) => api.post(
    api.path`/shared_groups/${subscription}/${verb}` +
      api.query({discard: discard.querySelector("input").checked, dry_run: dryRun, ...declared && {undeclare: true}}),
    verb === "move" ? {to: to.value} : undefined);
  const end = async () => {
    const answer = await send(false);
    say(t(answer.pending ? "groupend.pending" : "groupend.done"), "good");
    location.hash = "#/groups";
  };
  const preview = async () => {
    const answer = await onThisPage(send(true));
    dialog({
      title,
      body: [
        h("p", {}, t("groupend.ask", {subscription})),
        declared && h("p", {}, t("groupend.undeclare")),
        verb === "move" && answer.copies > 0 && h("p", {class: "notice"}, t("groupend.copies.warning")),
        facts(COUNTS.filter((name) => answer[name] > 0).map((name) => [t(`groupend.${name}`), number(answer[name])])),
      ],
      action: title,
      submit: () => attempt(end),
    });
  };
  dialog({
    title,
    subject: subscription,
    body: [h("p", {}, t(`groupend.${verb}.about`)), verb === "move" ? field(t("groupend.to"), to) : null, discard],
    action: t("groupend.preview"),
    submit: () => attempt(preview),
  });
}
