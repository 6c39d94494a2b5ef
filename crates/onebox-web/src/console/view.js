// Builds and updates elements. Strings always become text nodes, and never markup.

const SVG = new Set(["svg", "g", "path", "rect", "circle", "text", "title"]);
const HANDLERS = ["onclick", "onchange", "oninput", "onkeydown", "onsubmit"];
const TEXT_LENGTH_MAX = 2_000;
const CELL_LENGTH_MAX = 80;
const LINE_LENGTH_MAX = 26;
/** An id, a number, an address or a time. */
const SINGLE_WORD = /^\S{1,48}$/;

/** Creates an element like `div.card`. Skips children that are null or false. */
export function h(selector, attributes, ...children) {
  const [tag, ...classes] = selector.split(".");
  const element = SVG.has(tag)
    ? document.createElementNS("http://www.w3.org/2000/svg", tag)
    : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (HANDLERS.includes(name)) element[name] = value;
    else if (isPresent(value)) element.setAttribute(name, value);
  }
  element.classList.add(...classes);
  element.append(...children.flat(Infinity).filter(isPresent));
  return element;
}

const isPresent = value => value != null && value !== false;

/** Makes an element equal to a new one. Focus, selection and scroll positions remain. */
export function update(old, fresh) {
  if (old.nodeName !== fresh.nodeName || old.id !== fresh.id) return old.replaceWith(fresh);
  if (old.nodeType === Node.TEXT_NODE) {
    if (old.data !== fresh.data) old.data = fresh.data;
    return;
  }
  for (const name of old.getAttributeNames()) {
    if (!fresh.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  for (const name of HANDLERS) old[name] = fresh[name];
  const [olds, news] = [[...old.childNodes], [...fresh.childNodes]];
  news.forEach((child, at) => (olds[at] ? update(olds[at], child) : old.append(child)));
  olds.slice(news.length).forEach(child => child.remove());
}

/** Returns the page and its parameters, from a URL like `#data?table=products`. */
export function route() {
  const [page, query] = location.hash.slice(1).split("?");
  return { ...Object.fromEntries(new URLSearchParams(query)), page };
}

/** Returns the URL of a page. The tenant remains unless the parameters name another one. */
export function url({ page, ...parameters }) {
  const pairs = Object.entries({ tenant: route().tenant, ...parameters }).filter(pair => pair[1]);
  return `#${page}${pairs.length ? "?" : ""}${new URLSearchParams(pairs)}`;
}

export const link = (text, to) => h("a", { href: url(to) }, text);
export const note = (...text) => h("p.note", {}, text);
export const badge = (text, tone) => h("span.badge", { class: tone }, text);
export const toolbar = (...controls) => h("div.toolbar", {}, controls);
export const card = (title, ...content) =>
  h("section.card", {}, title && h("h2", {}, title), content);

/** A text field for a parameter of the URL. A change returns to the first page of results. */
export function input(name, label, placeholder) {
  const value = route()[name] ?? "";
  const onchange = ({ target }) => {
    location.hash = url({ ...route(), from: "", [name]: target.value.trim() });
  };
  return h("label", {}, label,
    h("input", { id: `${name}=${value}`, value, placeholder, onchange, autocapitalize: "off" }));
}

/** Links that select the value of a parameter. Each choice is `[value, text]`. */
export function tabs(name, current, choices) {
  return h("div.tabs", {}, choices.map(([value, text = value]) => h("a", {
    href: url({ ...route(), from: "", [name]: value }),
    "aria-current": value === current,
  }, text)));
}

export function pager(next) {
  return (next || route().from) && toolbar(
    route().from && link("First page", { ...route(), from: "" }),
    next && link("Next page", { ...route(), from: next }));
}

/** `columns` maps each heading to a function that returns the cell of an item. */
export function table(items, columns, empty) {
  if (!items.length) return h("p.empty", {}, empty);
  const cells = item => Object.entries(columns).map(([heading, cell]) =>
    h("td", { "data-label": heading }, h("div", {}, cell(item))));
  return h("div.scroll", {}, h("table", {},
    h("thead", {}, h("tr", {}, Object.keys(columns).map(heading => h("th", {}, heading)))),
    h("tbody", {}, items.map(item => h("tr", {}, cells(item))))));
}

/** A list of names and values. `kind` is `figures` or `facts`. */
export function terms(kind, values) {
  return h("dl", { class: kind }, Object.entries(values).map(([name, value]) =>
    h("div", {}, h("dt", {}, name), h("dd", {}, value))));
}

/** A bar for a part of a whole. Both numbers are from 0 to 1. */
export function bar(share, start = 0) {
  const width = `${share && Math.max(share * 100, 0.5)}%`;
  return h("svg.bar", {}, h("rect", { x: `${start * 100}%`, width, height: "100%", rx: 3 }));
}

/** Shows a message on a page of its own. With `show = brief`, it fits into a list. */
export function fields(message, show = shown) {
  return h("span.fields", {}, Object.entries(message ?? {}).map(([name, value]) =>
    h("span", {}, h("small", {}, `${name} `), show(value))));
}

/** Shows any value of a tenant. The element isolates characters that reverse the text. */
export function shown(value) {
  const text = textOf(value);
  return h("bdi", { class: SINGLE_WORD.test(text) && "word" }, cut(text, TEXT_LENGTH_MAX));
}

/** Shows a value in a list. The tooltip of a long text has more of it. */
export function brief(value) {
  const text = textOf(value);
  if (text.length <= LINE_LENGTH_MAX || SINGLE_WORD.test(text)) return h("bdi.word", {}, text);
  const title = text.length > CELL_LENGTH_MAX && cut(text, TEXT_LENGTH_MAX);
  return h("bdi.long", { title }, cut(text, CELL_LENGTH_MAX));
}

const textOf = value => (typeof value === "string" ? value : JSON.stringify(value) ?? "");
const cut = (text, length) =>
  text.length > length ? `${text.slice(0, length).replace(/[\ud800-\udbff]$/, "")}…` : text;

/** A button that runs a command. It asks its `question` first, or explains its `refusal`. */
export function action(text, { question, refusal, tone }, run) {
  const onclick = async () => {
    if (refusal) return dialog(`${text} is not possible now`, refusal);
    if (question && !(await dialog(text, question, "Confirm"))) return;
    document.body.ariaBusy = true;
    await run().catch(error => dialog(`${text} failed`, error.message));
    document.body.ariaBusy = false;
    dispatchEvent(new Event("refresh"));
  };
  return h("button", { onclick, class: refusal ? "refused" : tone, title: refusal }, text);
}

function dialog(title, text, confirmation) {
  const element = document.querySelector("dialog");
  element.replaceChildren(h("h2", {}, title), h("p", {}, text), toolbar(
    h("button", { onclick: () => element.close() }, "Close"),
    confirmation && h("button.primary", { onclick: () => element.close("yes") }, confirmation)));
  element.returnValue = "";
  element.showModal();
  return new Promise(resolve => (element.onclose = () => resolve(element.returnValue)));
}

export const count = number => Math.round(number).toLocaleString("en");
export const shortName = name => name.split(".").pop();
export const bytes = number =>
  scaled(number, { B: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40 });
export const duration = micros =>
  scaled(micros, { µs: 1, ms: 1e3, s: 1e6, min: 6e7, h: 36e8, d: 864e8 });

function scaled(number, units) {
  const [unit, size] = Object.entries(units).findLast(([, size]) => size <= Math.max(number, 1));
  return `${Number((number / size).toFixed(number < 10 * size ? 1 : 0))}\u00a0${unit}`;
}

/** Shows the local time with its zone, and the date unless it is today. */
export function time(text) {
  const date = new Date(text);
  const isToday = date.toDateString() === new Date().toDateString();
  // The Swedish formats are those of ISO 8601.
  const millis = String(date.getMilliseconds()).padStart(3, "0");
  const local = isToday ? `${date.toLocaleTimeString("sv")}.${millis}` : date.toLocaleString("sv");
  return h("time", { title: text }, local, " ", h("small", {}, zone(date)));
}

/** Returns the offset of the local time at a date, like `UTC` or `UTC+05:30`. */
export function zone(date) {
  const minutes = -date.getTimezoneOffset();
  const offset = new Date(Math.abs(minutes) * 60_000).toISOString().slice(11, 16);
  return minutes ? `UTC${minutes < 0 ? "-" : "+"}${offset}` : "UTC";
}
