import * as api from "./lib/api.js";
import {h, show} from "./lib/dom.js";
import {chooseLanguage, language, languages, t} from "./lib/text.js";
import {choice, field, input} from "./lib/ui.js";
import {passwordDialog} from "./password.js";

/** Calls `enter` after a login; `why` is "expired" when one has ended. */
export function loginPage(why, enter) {
  const name = input({name: "username", autocomplete: "username", required: true, value: "admin"});
  const password =
    input({name: "password", type: "password", autocomplete: "current-password", required: true});
  const said = h("p", {class: "wrong", role: "alert"}, why === "expired" && t("login.expired"));
  const send = h("button", {type: "submit", class: "primary"}, t("login.send"));

  async function submit(event) {
    event.preventDefault();
    send.disabled = true;
    try {
      if (await api.logIn(name.value, password.value)) enter();
      else passwordDialog(enter, password.value);
    } catch (error) {
      const texts = {
        BAD_USERNAME_OR_PWD: "login.wrong",
        LOGIN_LOCKED: "login.locked",
        NOT_REACHED: "unreached"
      };
      show(said, texts[error.code] ? t(texts[error.code]) : error.message);
      password.select();
    }
    send.disabled = false;
  }

  api.originProblem().then((problem) => problem && show(said, problem));
  return h(
    "main", {class: "login"},
    h("form", {onsubmit: submit}, h("img", {src: "logo.svg", alt: "", width: 56, height: 56}),
      h("h1", {}, "Avocet"), h("p", {class: "quiet"}, t("login.about")), field(t("login.name"), name),
      field(t("login.password"), password), said, send),
    choice(t("language"), Object.entries(languages), language, chooseLanguage));
}
