/** Refuses a misspelt option, which JavaScript would otherwise ignore. */
export function rejectUnknown<T extends object>(options: T, known: readonly (keyof T & string)[]): void {
  if (typeof options !== "object") throw new TypeError(`the options must be an object with any of ${known.join(", ")}`);
  for (const name in options) {
    if (!known.includes(name)) throw new TypeError(`unknown option ${name}; use ${known.join(", ")}`);
  }
}
