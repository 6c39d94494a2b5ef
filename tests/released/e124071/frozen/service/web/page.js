import { LibraryClient } from "./client.mjs";

document.body.textContent = (await new LibraryClient().getSummary({})).motto;
