import {h} from "../lib/dom.js";
import {form} from "../lib/form.js";
import {ownTopics} from "../lib/permissions.js";
import {publishForm} from "../lib/publish.js";
import {t} from "../lib/text.js";
import {section} from "../lib/ui.js";

export default {
  group: "tools",
  place: 1,
  icon: "plus",
  needs: "POST /publish",
  open(page) {
    const reply = h("div", {"aria-live": "polite"});
    const {body, submit} = publishForm(ownTopics()[0] ?? "", reply);
    const send = h("button", {type: "submit", class: "primary"}, t("try.publish"));
    page.root.append(section("", form({class: "content"}, submit, body, h("footer", {}, send), reply)));
  },
};
