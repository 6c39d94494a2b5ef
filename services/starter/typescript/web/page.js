// Shows the items as they change. The server generates client.mjs from the schema.

import { StarterClient } from "./client.mjs";

const client = new StarterClient({ urls: [new URL("..", location.href).href] });
const [form, output, list] = ["form", "output", "ul"].map((name) => document.querySelector(name));

form.onsubmit = async (event) => {
  event.preventDefault();
  try {
    await client.addItem({ name: new FormData(form).get("name") });
    form.reset();
  } catch (error) {
    output.value = error.message;
  }
};

for await (const { items } of client.watch("listItems", {})) {
  const line = ({ name }) => Object.assign(document.createElement("li"), { textContent: name });
  list.replaceChildren(...items.map(line));
}
