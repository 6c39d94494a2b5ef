// @ts-check
// Writes a request as a curl command for a POSIX shell, and copies it.

/**
 * @typedef {object} Call
 * @property {string} url
 * @property {string} method
 * @property {Record<string, string>} headers
 * @property {string} [body]
 */

/**
 * People paste commands into tickets and chats, so the command reads its token from `$TOKEN`.
 * @param {Call} call
 * @returns {string}
 */
export function curlCommand({ url, method, headers, body }) {
  const implied = body === undefined ? "GET" : "POST";
  const lines = [`curl ${method === implied ? "" : `-X ${method} `}${quote(url)}`];
  for (const [name, value] of Object.entries(headers)) {
    const isToken = name === "Authorization";
    lines.push(`-H ${isToken ? '"Authorization: Bearer $TOKEN"' : quote(`${name}: ${value}`)}`);
  }
  // With --data, a body that begins with @ would name a file.
  if (body !== undefined) lines.push(`--data-raw ${quote(body)}`);
  return lines.join(" \\\n  ");
}

/** @type {(text: string) => string} */
const quote = text => `'${text.replaceAll("'", "'\\''")}'`;

/**
 * Copies the text of an element. If the browser refuses, the text stays selected.
 * @param {HTMLElement} element
 * @returns {Promise<boolean>}
 */
export async function copy(element) {
  try {
    await navigator.clipboard.writeText(element.textContent ?? "");
    return true;
  } catch {
    // A page without TLS has no `navigator.clipboard`, except on loopback.
    getSelection()?.selectAllChildren(element);
    return document.execCommand("copy");
  }
}
