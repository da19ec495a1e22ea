// Languages: every text the dashboard shows is in texts/en.js and texts/zh.js.
import en from "../texts/en.js";
import zh from "../texts/zh.js";
import {nameText} from "./dom.js";

const DICTIONARIES = {
  en,
  zh
};
const KEY = "avocet.language";
const NAMES = ["client", "id", "name", "subscription", "topic", "who"];  // placeholders for what a client has named

function preferred() {
  const chosen = localStorage.getItem(KEY);
  if (chosen in DICTIONARIES) return chosen;
  return navigator.language.toLowerCase().startsWith("zh") ? "zh" : "en";
}

export const language = preferred();
export const languages = {
  en: "English",
  zh: "中文"
};

/** Texts are made once: the page is loaded again. */
export function chooseLanguage(name) {
  localStorage.setItem(KEY, name);
  location.reload();
}

/**
 * The text of a key. {name} is replaced by a value, {n:node|nodes} by the first
 * word when n is 1 and by the second otherwise.
 */
export function t(key, values = {}) {
  const text = DICTIONARIES[language][key] ?? en[key] ?? key;
  const valueOf = (name) => NAMES.includes(name) ? nameText(values[name]) : values[name];
  return text.replace(
    /\{(\w+)(?::([^|}]*)\|([^}]*))?\}/g,
    (_, name, one, many) => many === undefined ? valueOf(name) ?? "" :
      values[name] === 1                       ? one :
                                                 many);
}

/** The text of a key, or `otherwise` where the dictionary has none. */
export function textOr(key, otherwise) {
  return key in en ? t(key) : otherwise;
}
