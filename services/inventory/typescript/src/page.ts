// The pages of GetStock and ListLocations.
//
// The tokens equal those of `PageTokens` in Rust, so that each build accepts those of the other:
// base64url of a checksum and a position, which is a FoundationDB tuple of numbers.

import { refuse } from "#onebox";
import { xxh3 } from "./xxh3.ts";

const SIZE_DEFAULT = 50;
const SIZE_MAX = 1_000;
const DIGITS = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
/** The type codes in a tuple. That of an integer grows with its number of bytes. */
const [BYTES, STRING, INTEGER] = [0x01, 0x02, 0x14];
const FOREIGN_TOKEN =
  "field page_token: it is no token of this list; send the next_page_token of the previous page " +
  "and change no field but page_size, or begin again without a token";

/** Returns the size of the page, or `undefined` if the caller wants the whole list. */
export function size(pageSize: number, pageToken: string): number | undefined {
  return pageSize || pageToken ? Math.min(pageSize || SIZE_DEFAULT, SIZE_MAX) : undefined;
}

/** Returns the token of a position. `list` is an ASCII text like `GetStock 7`. */
export function encode(list: string, position: bigint[]): string {
  const packed = position.flatMap((number) => {
    const bytes = [];
    for (; number > 0n; number >>= 8n) bytes.unshift(Number(number & 255n));
    return [INTEGER + bytes.length, ...bytes];
  });
  const name = Array.from(list, (letter) => letter.charCodeAt(0));
  const escaped = packed.flatMap((byte) => (byte === 0 ? [0, 255] : [byte]));
  const hash = xxh3(Uint8Array.from([STRING, ...name, 0, BYTES, ...escaped, 0]));
  const checksum = Array.from({ length: 8 }, (_, at) => Number((hash >> BigInt(8 * at)) & 255n));
  const digits = bits([...checksum, ...packed], 8).match(/.{1,6}/g)!;
  return digits.map((digit) => DIGITS[parseInt(digit.padEnd(6, "0"), 2)]).join("");
}

/** Returns the position of a token. An empty token has an empty position. */
export function decode(list: string, token: string): bigint[] {
  if (!token) return [];
  if (!/^[\w-]+$/.test(token)) refuse("INVALID_ARGUMENT", FOREIGN_TOKEN);
  const digits = Array.from(token, (digit) => DIGITS.indexOf(digit));
  const bytes = bits(digits, 6).match(/.{8}/g) ?? [];
  const position = [];
  for (let at = 8; at < bytes.length; ) {
    const length = parseInt(bytes[at], 2) - INTEGER;
    if (length < 0 || length > 8) break;
    position.push(BigInt(`0b0${bytes.slice(at + 1, at + 1 + length).join("")}`));
    at += 1 + length;
  }
  return encode(list, position) === token ? position : refuse("INVALID_ARGUMENT", FOREIGN_TOKEN);
}

function bits(numbers: number[], width: number): string {
  return numbers.map((number) => number.toString(2).padStart(width, "0")).join("");
}
