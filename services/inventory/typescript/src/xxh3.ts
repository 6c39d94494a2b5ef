// The 64-bit hash XXH3 with the seed 0, for the checksum of page tokens.

const SECRET_HEX =
  "b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671f" +
  "cb79e64eccc0e578825ad07dccff7221b8084674f743248ee03590e6813a264c" +
  "3c2852bb91c300cb88d0658b1b532ea371644897a20df94e3819ef46a9deacd8" +
  "a8fa763fe39c343ff9dcbbc7c70b4f1d8a51e04bcdb45931c89f7ec9d9787364" +
  "eac5ac8334d3ebc3c581a0fffa1363eb170ddd51b7f0da49d316552629d4689e" +
  "2b16be587d47a1fc8ff8b8d17ad031ce45cb3a8f95160428afd7fbcabb4b407e";
const secret = words(Uint8Array.from(SECRET_HEX.match(/../g)!, (byte) => parseInt(byte, 16)));
const [PRIME32, PRIME64] = [0x9e3779b1n, 0x9e3779b185ebca87n];
const FIRST_LANES = [
  0xc2b2ae3dn, PRIME64, 0xc2b2ae3d27d4eb4fn, 0x165667b19e3779f9n,
  0x85ebca77c2b2ae63n, 0x85ebca77n, 0x27d4eb2f165667c5n, PRIME32,
];

/** Hashes at least 9 bytes. */
export function xxh3(bytes: Uint8Array): bigint {
  const { length } = bytes;
  const input = words(bytes);
  if (length <= 16) {
    const low = input(0) ^ secret(24) ^ secret(32);
    const high = input(length - 8) ^ secret(40) ^ secret(48);
    const swapped = new DataView(new ArrayBuffer(8));
    swapped.setBigUint64(0, low, true);
    return avalanche(BigInt(length) + swapped.getBigUint64(0) + high + fold(low, high));
  }
  const mix = (at: number, key: number) =>
    fold(input(at) ^ secret(key), input(at + 8) ^ secret(key + 8));
  let sum = BigInt(length) * PRIME64;
  if (length <= 128) {
    for (let at = 0; 2 * at < length; at += 16) {
      sum += mix(at, 2 * at) + mix(length - 16 - at, 2 * at + 16);
    }
  } else if (length <= 240) {
    for (let at = 0; at < 128; at += 16) sum += mix(at, at);
    sum = avalanche(sum) + mix(length - 16, 119);
    for (let at = 128; at + 16 <= length; at += 16) sum += mix(at, at - 125);
  } else {
    const lanes = accumulate(input, length).map((lane, i) => wrap(lane) ^ secret(11 + 8 * i));
    for (let i = 0; i < 8; i += 2) sum += fold(lanes[i], lanes[i + 1]);
  }
  return avalanche(sum);
}

/** Adds stripes of 64 bytes to eight lanes, and scrambles them after each 16 stripes. */
function accumulate(input: (at: number) => bigint, length: number): bigint[] {
  let lanes = [...FIRST_LANES];
  const addStripe = (at: number, key: number) => {
    for (let i = 0; i < 8; i++) {
      const word = input(at + 8 * i);
      const keyed = word ^ secret(key + 8 * i);
      lanes[i ^ 1] += word;
      lanes[i] += (keyed & 0xffffffffn) * (keyed >> 32n);
    }
  };
  for (let stripe = 0; 64 * (stripe + 1) < length; stripe++) {
    addStripe(64 * stripe, 8 * (stripe % 16));
    if (stripe % 16 < 15) continue;
    lanes = lanes.map(wrap).map((it, i) => (it ^ (it >> 47n) ^ secret(128 + 8 * i)) * PRIME32);
  }
  addStripe(length - 64, 121);
  return lanes;
}

function words(bytes: Uint8Array): (at: number) => bigint {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  return (at) => view.getBigUint64(at, true);
}

function wrap(value: bigint): bigint {
  return BigInt.asUintN(64, value);
}

function fold(one: bigint, other: bigint): bigint {
  return wrap(one * other) ^ ((one * other) >> 64n);
}

function avalanche(sum: bigint): bigint {
  const hash = wrap((wrap(sum) ^ (wrap(sum) >> 37n)) * 0x165667919e3779f9n);
  return hash ^ (hash >> 32n);
}
