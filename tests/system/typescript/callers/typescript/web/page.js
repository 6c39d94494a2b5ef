// Lists the notices of a customer as they arrive. With `?header`, the page keeps the token itself
// and uses no cookie.
import { CallersClient } from "./client.mjs";

const usesHeader = location.search === "?header";
const credentials = usesHeader ? "omit" : "same-origin";
const [form, leave, status, list, alert] = document.querySelectorAll("form, #leave, p, ol");
let token, watching;
const client = new CallersClient({ token: () => token, fetch: (url, options) => fetch(url, { ...options, credentials }) });

/** Sends a plain request as the current user. */
globalThis.get = (path, cache) =>
  fetch(path, { cache, credentials, headers: token ? { authorization: `Bearer ${token}` } : {} });

function end() {
  watching?.abort();
  token = undefined;
  for (const element of [status, list, alert]) element.replaceChildren();
}

form.addEventListener("submit", async (event) => {
  event.preventDefault();
  end();
  watching = new AbortController();
  try {
    const session = await client.logIn(Object.fromEntries(new FormData(form)));
    if (usesHeader) token = session.token;
    status.textContent = (await client.getName()).name;
    for await (const { text } of client.watch("getNotice", {}, { signal: watching.signal })) {
      list.appendChild(document.createElement("li")).textContent = text;
    }
  } catch (error) {
    alert.textContent = error.reason ?? error.message;
  }
});

leave.addEventListener("click", async () => {
  watching.abort();
  await client.logOut();
  end();
  status.textContent = "logged out";
});
