// @ts-check
// Builds the elements of the page /docs. Strings always become text nodes, and never markup.

/**
 * @param {string} tag
 * @param {Record<string, string | boolean | undefined | EventListener>} attributes
 * @param {(Node | string | undefined)[]} children
 * @returns {HTMLElement}
 */
export function make(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(name.slice(2), value);
    else if (value !== undefined && value !== false) {
      element.setAttribute(name, value === true ? "" : value);
    }
  }
  element.append(...children.flatMap(child => child || []));
  return element;
}

/**
 * Joins the lines of a paragraph, and formats names in backticks.
 * @param {string | undefined} text
 * @returns {(Node | string)[]}
 */
export function prose(text) {
  return (text ?? "").replace(/([^\n])\n(?=[^\n*-])/g, "$1 ").split("`")
    .map((part, number) => (number % 2 ? make("code", {}, part) : part));
}
