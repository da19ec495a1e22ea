// Makes one gesture cause one action, on every page.

/** After the first click, another button may be under the pointer: that of the next row, or Resume. */
function dropSecondClick(event) {
  if (event.detail < 2 || !event.target.closest?.("button:not([data-repeats])")) return;
  event.preventDefault();
  event.stopPropagation();
}

/** A key that is held down would press a button, or send a form, again and again. */
function dropRepeatedEnter(event) {
  if (event.repeat && event.key === "Enter" && !event.target.matches("textarea, [data-repeats]")) event.preventDefault();
}

addEventListener("click", dropSecondClick, {capture: true});
addEventListener("keydown", dropRepeatedEnter, {capture: true});

const busy = new WeakSet();

/**
 * An event handler that ignores its element's events until the promise of `work` has settled.
 * @param {(event: Event) => unknown} work
 */
export const oneAtATime = (work) => async (event) => {
  const element = event.currentTarget;
  if (busy.has(element)) return;
  busy.add(element);
  try {
    await work(event);
  } finally {
    busy.delete(element);
  }
};

let actedHere = false;
for (const type of ["click", "submit", "pointerdown"]) addEventListener(type, () => actedHere = true, {capture: true});

/** False from leavePage() until the user acts again. What an earlier page still asks for is then unwanted. */
export const hasActedHere = () => actedHere;

let pagesLeft = 0;
export function leavePage() {
  actedHere = false;
  pagesLeft++;
}

/**
 * For what a dialog needs before it opens. If the user leaves the page meanwhile, the result never comes.
 * @template T
 * @param {Promise<T>} promise
 * @returns {Promise<T>}
 */
export function onThisPage(promise) {
  const before = pagesLeft;
  return promise.then((value) => pagesLeft === before ? value : new Promise(() => {}));
}
