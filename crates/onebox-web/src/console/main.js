// The frame of the console: navigation, login, and the loop that keeps the current page live.
//
// A page is a module with `render(parameters, schema)`, which fetches data and returns elements.

import { TOKEN, isDemo, operate } from "./api.js";
import { action, card, h, note, route, toolbar, update, url } from "./view.js";

/** The pages, with the paths of their icons. The first one is the start page. */
const PAGES = {
  ...(isDemo && { Chaos: "M9 1 3 9h4.5L7 15l6-8H8.5z" }),
  Cluster: "M6 2h4v4H6zM1 10h4v4H1zM11 10h4v4h-4zM7 6l-3 4M9 6l3 4M5 12h6",
  Requests: "M1 8h3l2-5 4 10 2-5h3",
  Data: "M2 3h12v10H2zM2 7h12M6 3v10",
  SQL: "M2 4l4 4-4 4M8 12h6",
  Events: "M2 4h1M6 4h8M2 8h1M6 8h8M2 12h1M6 12h8",
  Timers: "M2 8a6 6 0 1 0 12 0A6 6 0 1 0 2 8M8 5v3l2 2",
  Workflows: "M2 2h5v4H2zM9 10h5v4H9zM4.5 6v6H9",
  Subscriptions: "M14 2 2 7l5 2 2 5zM7 9l7-7",
  Tenants: "M3 14V2h7v12M10 7h3v7M1 14h14M6 5h1M6 8h1M6 11h1",
  Versions: "M8 2l6 3-6 3-6-3zM2 8l6 3 6-3M2 11l6 3 6-3",
};
const LOGO = "M8 1l6 3v8l-6 3-6-3V4zM2 4l6 3 6-3M8 7v8";
const REFRESH_MS = 1_000;
const RECORDING_RENEWAL_MS = 10_000;

const icon = d => h("svg.icon", { viewBox: "0 0 16 16", "aria-hidden": true }, h("path", { d }));
const names = Object.keys(PAGES);
let schema, timer, loginError;
let [isPaused, round, renewedAt] = [false, 0, 0];

async function refresh() {
  clearTimeout(timer);
  const own = ++round;
  const name = names.find(name => name.toLowerCase() === route().page) ?? names[0];
  let page, content, error;
  try {
    page = await import(`./${name.toLowerCase()}.js`);
    // The page Chaos also works while the nodes start.
    // A push changes the schema, so each round fetches it again.
    if (name !== "Chaos") schema = await operate("GetSchema");
    if (page.showsChanges && Date.now() > renewedAt + RECORDING_RENEWAL_MS) {
      await operate("StartRecording").then(() => (renewedAt = Date.now()), () => {});
    }
    content = await page.render(route(), schema);
  } catch (thrown) {
    error = thrown;
  }
  const needsLogin = [401, 403].includes(error?.status);
  if (needsLogin) content = await loginForm(error);
  // The user has opened another page meanwhile.
  if (own !== round) return;
  show(name, content, !needsLogin && error);
  if (!isPaused && !needsLogin && !document.hidden && page?.refreshMs !== Infinity) {
    timer = setTimeout(refresh, page?.refreshMs ?? REFRESH_MS);
  }
}

function show(name, content, error) {
  document.title = `${name} · ${schema?.service ?? "onebox"}`;
  update(document.querySelector("aside"), h("aside", {},
    h("div.brand", {}, icon(LOGO), "onebox", h("small", {}, isDemo ? "demo" : schema?.service)),
    h("nav", {}, names.map(other => h("a",
      { href: url({ page: other.toLowerCase() }), "aria-current": other === name },
      icon(PAGES[other]), other)))));
  const toggle = action(isPaused ? "Paused" : "Live",
    { tone: isPaused || error ? "live" : "live on" }, async () => (isPaused = !isPaused));
  const logout = action("Log out", {}, async () => {
    sessionStorage.removeItem(TOKEN);
    location.reload();
  });
  update(document.querySelector("main"), h("main", { id: name },
    h("header", {}, h("h1", {}, name), sessionStorage.getItem(TOKEN) && logout, toggle),
    error && h("div.problem.bad", { role: "alert" }, h("h3", {}, error.message),
      location.hash.includes("?") && h("a", { href: `#${route().page}` }, "Reset the filters")),
    content));
}

async function loginForm(error) {
  const provider = await import("./login.js").catch(() => null);
  const hasProvider = await provider?.isAvailable().catch(() => false);
  const onsubmit = event => {
    event.preventDefault();
    // A header cannot contain other characters.
    sessionStorage.setItem(TOKEN, event.target.elements[0].value.replace(/[^!-~]/g, ""));
    loginError = null;
    refresh();
  };
  const reason = loginError ?? ((sessionStorage.getItem(TOKEN) || error.status === 403) && error);
  return card("Log in",
    note("Use a token for all tenants with the roles admin and events. The command ",
      h("code", {}, "keys create NAME --role admin --role events"), " creates one."),
    reason && h("p.bad", { role: "alert" }, reason.message),
    h("form.toolbar", { onsubmit },
      h("label", {}, "Token", h("input", { type: "password", required: true })),
      h("button.primary", {}, "Log in")),
    hasProvider && toolbar(action("Log in with your identity provider", {}, provider.beginLogin)));
}

if (/[?#&]state=/.test(location.search + location.hash)) {
  try {
    const token = await (await import("./login.js")).finishLogin();
    if (token) sessionStorage.setItem(TOKEN, token);
  } catch (error) {
    loginError = error;
  }
}
addEventListener("hashchange", () => refresh().then(() => scrollTo(0, 0)));
addEventListener("refresh", refresh);
document.addEventListener("visibilitychange", () => isPaused || refresh());
refresh();
