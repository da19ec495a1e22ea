// Forms that show an error beside its field, or else above their buttons.
import {oneAtATime} from "./clicks.js";
import {h} from "./dom.js";

/** An error that belongs to one control. */
export class FieldError extends Error {
  /** @param {HTMLElement} control */
  constructor(control, message) {
    super(message);
    this.control = control;
  }
}

let sending;  // the form whose submit handler is being called
let problems = 0;

/** The form that the user is working in, if any. */
export const activeForm = () => sending ?? [...document.querySelectorAll("dialog[open] > form")].at(-1);

export const hasProblem = (element) => element.querySelector(".problem") !== null;

function clearProblem(control) {
  if (!control.hasAttribute("aria-invalid")) return;
  document.getElementById(control.getAttribute("aria-errormessage"))?.remove();
  control.removeAttribute("aria-invalid");
  control.removeAttribute("aria-errormessage");
}

export function clearProblems(element) {
  for (const control of element.elements) clearProblem(control);
  element.querySelector(".problem")?.remove();
}

const problemLine = (text) => h("p", {class: "problem", role: "alert", id: `problem-${++problems}`}, text);

function markControl(control, text) {
  const line = problemLine(text);
  control.setAttribute("aria-invalid", "true");
  control.setAttribute("aria-errormessage", line.id);
  (control.closest(".check") ?? control).after(line);
  control.closest("details")?.setAttribute("open", "");
}

function reveal(control) {
  control.focus({preventScroll: true});
  control.parentElement.scrollIntoView({block: "nearest"});
}

/** The API's errors name a field, as a control's name has it, or quote its value. The first mention counts. */
function controlNamedBy(element, message) {
  const controls = [...element.elements].filter((one) => one.closest(".field") && !one.disabled);
  const first = (placeOf) =>
    controls.filter((one) => placeOf(one) >= 0).sort((a, b) => placeOf(a) - placeOf(b))[0];
  const words = message.split(/\W+/);
  const quoted = ({type, value}) =>
    type === "text" && value !== "" ? Math.max(message.indexOf(`"${value}"`), message.indexOf(`'${value}'`)) : -1;
  return first(({name}) => name ? words.indexOf(name) : -1) ?? first(quoted);
}

/**
 * Returns false if the form is no longer shown.
 * @param {HTMLFormElement} element
 * @param {Error & {status?: number, control?: HTMLElement}} error
 * @param {string} text for an error that belongs to no field
 */
export function showProblem(element, error, text) {
  if (!element.checkVisibility()) return false;
  clearProblems(element);
  const control = error.control ?? ([400, 409].includes(error.status) && controlNamedBy(element, error.message));
  if (control && element.contains(control)) {
    markControl(control, error.message);
    reveal(control);
  } else {
    const line = problemLine(text);
    element.querySelector("footer").prepend(line);
    line.scrollIntoView({block: "nearest"});
  }
  return true;
}

/** Marks every invalid field, and returns whether there is none. */
export function validate(element) {
  clearProblems(element);
  const invalid = [...element.elements].filter((control) => control.willValidate && !control.validity.valid);
  for (const control of invalid) markControl(control, control.validationMessage);
  if (invalid.length > 0) reveal(invalid[0]);
  return invalid.length === 0;
}

/**
 * A form that is sent only while it is valid, and not again until `submit` has ended. If that calls
 * attempt(), the form needs a footer.
 * @param {object} attributes
 * @param {() => unknown} submit
 */
export function form(attributes, submit, ...children) {
  const send = oneAtATime(async () => {
    if (!validate(element)) return;
    sending = element;
    try {
      const sent = submit();
      sending = undefined;
      element.setAttribute("aria-busy", "true");
      await sent;
    } finally {
      sending = undefined;
      element.removeAttribute("aria-busy");
    }
  });
  const onsubmit = (event) => {
    event.preventDefault();
    send(event);
  };
  const element = h("form", {...attributes, novalidate: true, onsubmit, oninput: ({target}) => clearProblem(target)}, children);
  return element;
}
