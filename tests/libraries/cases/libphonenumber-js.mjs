import { AsYouType, parsePhoneNumberFromString as parse } from "libphonenumber-js";

const NUMBERS = ["030 23125000", "+1 (202) 555-0100", "12", "none"];

export default [
  () => NUMBERS.map((it) => [parse(it, "DE")?.formatInternational(), parse(it, "DE")?.isValid()]),
  () => new AsYouType("US").input("2025550"),
];
