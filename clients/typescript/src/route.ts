// The routes that web frameworks read into a request, as the Go middleware and the gateways derive them.

/** A string with one character for each byte, as Node.js and Fetch present headers. */
export type Bytes = string;

/** A path that every framework reads as it is written. */
const PLAIN = /^(?:(?:\/[\w~-][\w.~-]*)+|\/)(?=$|\?[^#]*$)/;
const AMBIGUOUS = /[\\#;%@[]|\/\./;
const AUTHORITY = /([/\\]{2}|\\)([^/\\@]+@[^/\\@][^/\\]*|\[[^/\\]*$)/;

/** Returns the `route` attribute, and then the other readings, which may repeat. */
export function routes(method: string, uri: Bytes): Bytes[] {
  const plain = PLAIN.exec(uri);
  if (plain) return [`${method.toUpperCase()} ${plain[0]}`];
  const whole = pathOf(uri.replace(/\?.*/s, "")); // net/http and uvicorn know no fragment
  const path = pathOf(uri.replace(/[?#].*/s, ""));
  const slashed = path.replaceAll("\\", "/");
  // Express passes a URI with a fragment to Node's url.parse, which takes //user@host for no part of the path.
  const legacy = uri.includes("#") ? path.replace(new RegExp(AUTHORITY, "g"), "/").replaceAll("\\", "/") : slashed;
  if (!legacy.startsWith("/")) return [`${method} ${legacy}`];
  const paths = [canonical(legacy)];
  if (whole.startsWith("/") && AMBIGUOUS.test(whole)) {
    // A later \user@host may be an id.
    const once = uri.includes("#") ? path.replace(AUTHORITY, "/").replaceAll("\\", "/") : slashed;
    for (const p of new Set([legacy, once, slashed, path, whole])) {
      paths.push(
        canonical(p), // servers that clean a path, such as Tomcat
        literal(p), // Express and net/http
        literal(p.replace(/%2f/gi, "/")), // Werkzeug, Starlette and Django
      );
    }
    paths.push(literal(withoutDots(slashed))); // WHATWG URL, as in Hono
  }
  return paths.map((p) => `${method.toUpperCase()} ${p}`);
}

function pathOf(uri: Bytes): Bytes {
  return uri.replace(/^(?!\/).*?:\/\/[^/]*\/?/s, "/");
}

function percentDecode(text: Bytes): Bytes {
  return text.replace(/%([\da-f]{2})/gi, (_, hex: string) => String.fromCharCode(parseInt(hex, 16)));
}

function canonical(path: Bytes): Bytes {
  const decoded = percentDecode(path)
    .replace(/;[^/]*/g, "")
    .replace(/[%?#]/g, encodeURIComponent);
  return `/${withoutDots(decoded.split("/").filter(Boolean).join("/"))}`;
}

/** Spells a path canonically, but keeps dot segments, ;parameters and escaped slashes. */
function literal(path: Bytes): Bytes {
  const segments = path.split("/").filter(Boolean);
  return `/${segments.map((segment) => percentDecode(segment).replace(/[%?#/]/g, encodeURIComponent)).join("/")}`;
}

/** Resolves dot segments as the URL standard does, where an empty segment counts too. */
function withoutDots(path: Bytes): Bytes {
  const kept: Bytes[] = [];
  for (const segment of path.split("/")) {
    const dots = segment.replace(/%2e/gi, ".");
    if (dots === "..") kept.pop();
    else if (dots !== ".") kept.push(segment);
  }
  return kept.join("/");
}
