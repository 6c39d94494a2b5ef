// @ts-check
// Lists the refusals of a method. A schema declares its refusals for the whole service, so only the
// specs connect them to a method.

import { make, prose } from "./elements.js";

/**
 * @typedef {{
 *   title: string, description: string, "x-code": string, "x-message": string,
 *   properties: Record<string, { const: string }>,
 * }} Refusal
 * @typedef {{ refused?: { refusal?: Record<string, string> } }} Spec
 * @typedef {(schema: object) => HTMLElement} Fields Returns the table of a message's fields.
 */

/**
 * @param {Refusal[]} all
 * @param {Spec[]} specs
 * @param {Fields} fields
 * @returns {HTMLElement}
 */
export function refusals(all, specs, fields) {
  const types = new Set(specs.map(({ refused }) => refused?.refusal?.[typeMember(refused.refusal)]));
  const own = all.filter(({ properties }) => types.has(properties[typeMember(properties)].const));
  const others = all.filter(refusal => !own.includes(refusal));
  return make("section", { id: "refusals" },
    make("h3", {}, "Refusals"),
    make("p", { class: "hint" }, own.length
      ? "The specs of this method show these refusals. A refused request changes nothing."
      : "No spec of this method shows a refusal of the service."),
    ...own.map(refusal => describe(refusal, fields)),
    others.length ? make("details", {},
      make("summary", { class: "hint" }, `Other refusals of the service (${others.length})`),
      make("div", { class: "nested" }, ...others.map(refusal => describe(refusal, fields)))) : "");
}

/**
 * @param {Refusal} refusal
 * @param {Fields} fields
 * @returns {HTMLElement}
 */
function describe(refusal, fields) {
  const member = typeMember(refusal.properties);
  const type = { type: "string", description: `\`${refusal.properties[member].const}\`` };
  return make("details", {},
    make("summary", {}, refusal.title, " ", make("span", { class: "tag" }, refusal["x-code"]), " ",
      make("span", { class: "hint" }, refusal["x-message"])),
    make("div", { class: "nested" },
      refusal.description && make("p", {}, ...prose(refusal.description)),
      fields({ properties: { ...refusal.properties, [member]: type } })));
}

/**
 * Returns the member with the name of a refusal. A refusal can have its own field `type`.
 * @param {object} members
 */
function typeMember(members) {
  return "@type" in members ? "@type" : "type";
}
