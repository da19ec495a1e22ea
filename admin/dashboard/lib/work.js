// The overview's figures of unfinished work.
import {h, setText} from "./dom.js";
import {compact} from "./format.js";
import {t} from "./text.js";
import {link} from "./ui.js";

const FIGURES = [["waiting", "groups"], ["inflight", "groups"], ["delayed", "delayed"], ["dead_letters", "letters"]];

export function workFigures() {
  const values = FIGURES.map(() => h("b"));
  const element = h("div", {class: "figures work", hidden: true},
    FIGURES.map(([name, page], i) => link(page, [h("span", {}, t(`work.${name}`)), values[i]])));
  /** @param {{totals: Record<string, number>}} backlogs GET /backlogs */
  const update = ({totals}) => {
    element.hidden = false;
    FIGURES.forEach(([name], i) => setText(values[i], compact(totals[name])));
  };
  return {element, update};
}
