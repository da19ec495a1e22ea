import * as api from "./lib/api.js";
import {h} from "./lib/dom.js";
import {t} from "./lib/text.js";
import {attempt, dialog, field, input, passwordOwner} from "./lib/ui.js";

/**
 * Asks for another password of one's own; `done` hears that it is set. `first`
 * is the one that was made for the first login only.
 */
export function passwordDialog(done, first) {
  const name = passwordOwner(api.userName());
  const old = input({type: "password", autocomplete: "current-password", required: true, value: first ?? ""});
  const next =
    input({type: "password", minlength: 8, autocomplete: "new-password", required: true, autofocus: Boolean(first)});
  return dialog({
    title: t("password.change"),
    body: [
      name, first && h("p", {}, t("password.first")), field(t("password.old"), old),
      field(t("password.new"), next, t("password.hint"))
    ],
    action: t("password.change"),
    submit: () => attempt(() => api.changePassword(old.value, next.value), t("password.changed"))
                    .then((well) => well && done?.()),
  });
}
