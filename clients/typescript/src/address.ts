// The address to count a request by. Addresses are 128-bit numbers, with IPv4 mapped into ::ffff:0:0/96.

const MAX_HOPS = 16;
const MAPPED = 0xffffn << 32n;
const IPV4_BITS = 0xffffffffn;
const OCTET = /(25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)/.source;
const DOTTED = new RegExp(`^(?:::ffff:)?${OCTET}\\.${OCTET}\\.${OCTET}\\.${OCTET}$`);
const WITH_PORT = /^(\[.*:.*\]|[^:[\]]*):(\d{1,5})$/;

/** The proxies whose X-Forwarded-For is trusted. "unix" names a peer on a Unix socket. */
export class Proxies {
  readonly #networks: ((address: bigint) => boolean)[];
  readonly #unix: boolean;

  constructor(networks: string | readonly string[]) {
    const names = (typeof networks === "string" ? networks.split(",") : networks).map((name) => name.trim());
    this.#unix = names.includes("unix");
    this.#networks = names.filter((name) => name !== "unix").map(parseNetwork);
  }

  /** Returns the right-most address that is not a trusted proxy. An IPv6 address stands for the IPv4 client in it, or else for its /64. */
  client(peer: string, forwarded: readonly string[]): string {
    const isDirect = this.#networks.length === 0 || forwarded.length === 0;
    if (isDirect && DOTTED.test(peer) && !peer.endsWith("0.0.0.0")) return peer.slice(peer.lastIndexOf(":") + 1);
    const hops = forwarded.join(",").split(",");
    let client = parseAddress(peer);
    if (client === undefined && this.#unix) client = parseAddress(hops.pop()?.trim() ?? "");
    if (client === undefined) return "";
    for (const hop of hops.slice(-MAX_HOPS).reverse()) {
      const sender: bigint | undefined = this.#trusts(client) ? parseAddress(hop.trim()) : undefined;
      if (sender === undefined) break;
      client = sender;
    }
    return format(unwrap(client));
  }

  #trusts(address: bigint): boolean {
    return this.#networks.some((contains) => contains(address));
  }
}

function isV4(address: bigint): boolean {
  return address >> 32n === 0xffffn;
}

/** Returns the IPv4 client that an IPv6 address carries, or else the address. */
function unwrap(address: bigint): bigint {
  const carried = carriedBy(address) & IPV4_BITS;
  return carried >> 24n === 0n ? address : MAPPED | carried; // 0.0.0.0/8 has no clients, and ::1 is not 0.0.0.1
}

/** Returns a number that ends in the IPv4 address within an IPv6 address, or 0.0.0.0. */
function carriedBy(address: bigint): bigint {
  const first96 = address >> 32n;
  if ([0x64ff9bn << 64n, 0xffff0000n, 0n].includes(first96)) return address; // 64:ff9b::/96, ::ffff:0:0:0/96, ::/96
  if (address >> 80n === 0x64ff9b0001n && (first96 & IPV4_BITS) === 0n) return address; // a /96 in 64:ff9b:1::/48
  if (address >> 96n === 0x20010000n) return ~address; // Teredo
  if (address >> 112n === 0x2002n) return address >> 80n; // 6to4
  return 0n;
}

function format(address: bigint): string {
  if (isV4(address)) return [24n, 16n, 8n, 0n].map((shift) => (address >> shift) & 0xffn).join(".");
  const groups = [112n, 96n, 80n, 64n].map((shift) => ((address >> shift) & 0xffffn).toString(16));
  while (groups.at(-1) === "0") groups.pop();
  return `${groups.join(":")}::/64`;
}

function parseNetwork(text: string): (address: bigint) => boolean {
  const [, host = "", prefix] = /^([^/]+)(?:\/(\d+))?$/.exec(text) ?? [];
  const base = parseIp(host);
  const hostBits = prefix === undefined ? 0n : (host.includes(":") ? 128n : 32n) - BigInt(prefix);
  if (base === undefined || hostBits < 0n) {
    throw new TypeError(`trustedProxies: "${text}" must be an IP address, a network such as 10.0.0.0/8, or "unix" for a Unix socket`);
  }
  const v4 = isV4(base) && hostBits <= 32n;
  return (address) => isV4(address) === v4 && address >> hostBits === base >> hostBits;
}

/** Reads an address with or without a port, brackets and a zone. */
function parseAddress(text: string): bigint | undefined {
  const [, host = text, port = 0] = WITH_PORT.exec(text) ?? [];
  const address = parseIp(host.replace(/^\[|\]$/g, ""));
  return Number(port) > 0xffff || address === 0n || address === MAPPED ? undefined : address;
}

function parseIp(text: string): bigint | undefined {
  const octets = DOTTED.exec(text)?.slice(1);
  if (octets) return MAPPED | BigInt(octets.reduce((sum, octet) => sum * 256 + Number(octet), 0));
  const v6 = text.includes(":") ? text.replace(/%.+/, "") : text.includes(".") ? `::ffff:${text}` : "";
  const url = `http://[${v6}]`;
  if (!/^[\da-f:.]+$/i.test(v6) || !URL.canParse(url)) return undefined;
  // URL validates the address, and rewrites it as hexadecimal groups.
  const [head = [], tail = []] = new URL(url).hostname.split("::").map((half) => half.match(/\w+/g) ?? []);
  const groups = [...head, ...Array<string>(8 - head.length - tail.length).fill("0"), ...tail];
  return BigInt(`0x${groups.map((group) => group.padStart(4, "0")).join("")}`);
}
