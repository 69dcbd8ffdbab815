// Draws the answer of /account/usage. Text enters the page only through textContent.
/* global document, fetch, Option */

/** @typedef {{ day?: string | null, used: number }} Day */
/** @typedef {Day & { kind: string, values: Record<string, string> }} Source */
/** @typedef {{ name: string, plan: string, used: number, remaining?: number | null, days: Day[], breakdown: Source[] }} Usage */

const DAY_MS = 86_400_000;

/** @param {string} selector */
function element(selector) {
  return /** @type {HTMLElement} */ (document.querySelector(selector));
}

/**
 * Adds the days without calls, which Weir leaves out.
 * @param {Day[]} days
 */
function withIdleDays(days) {
  const all = days.filter(({ day }) => !day);
  const times = days.flatMap(({ day }) => (day ? [Date.parse(day)] : []));

  for (let time = Math.min(...times); time <= Math.max(...times); time += DAY_MS) {
    const day = new Date(time).toISOString().slice(0, 10);
    all.push(days.find((other) => other.day === day) ?? { day, used: 0 });
  }
  return all;
}

/**
 * @param {Day} day
 * @param {number} peak The usage that fills the chart's width.
 */
function chartRow({ day, used }, peak) {
  const bar = document.createElement("div");
  bar.style.width = `${(100 * Math.max(0, used)) / peak}%`; // refunds can make a day negative

  const row = document.createElement("tr");
  row.insertCell().textContent = day ?? "Undated";
  row.insertCell().textContent = used.toLocaleString();
  row.insertCell().append(bar);
  return row;
}

/**
 * @param {"th" | "td"} tag
 * @param {string[]} texts
 */
function tableRow(tag, texts) {
  const row = document.createElement("tr");
  row.append(...texts.map((textContent) => Object.assign(document.createElement(tag), { textContent })));
  return row;
}

/**
 * Adds up the rows with the same values, and lists the largest first.
 * @param {Source[]} sources
 * @param {string[]} attributes
 */
function drawSources(sources, attributes) {
  /** @type {Map<string, { labels: string[], used: number }>} */
  const sums = new Map();
  for (const { kind, values, used } of sources) {
    const labels = attributes.map((name) => values[name] ?? "");
    if (kind !== "values") labels[0] = kind === "other" ? "Other" : "Not itemised";

    const key = JSON.stringify([kind, labels]);
    sums.set(key, { labels, used: used + (sums.get(key)?.used ?? 0) });
  }

  const rows = [...sums.values()].sort((a, b) => b.used - a.used).map(({ labels, used }) => tableRow("td", [...labels, used.toLocaleString()]));
  element("#breakdown").replaceChildren(tableRow("th", [...attributes, "Used"]), ...rows);
}

/**
 * Shows the breakdown of the period or of one day, if the quota has one.
 * @param {Source[]} breakdown
 */
function drawBreakdown(breakdown) {
  const attributes = [...new Set(breakdown.flatMap(({ values }) => Object.keys(values)))];
  const days = [...new Set(breakdown.flatMap(({ day }) => day ?? []))];

  const choice = /** @type {HTMLSelectElement} */ (element("select"));
  choice.replaceChildren(new Option("in this period", ""), ...days.map((day) => new Option(`on ${day}`, day)));
  choice.onchange = () => drawSources(breakdown.filter(({ day }) => !choice.value || day === choice.value), attributes);

  drawSources(breakdown, attributes);
  element("#sources").hidden = attributes.length === 0;
}

/** @param {Usage} usage */
function draw({ name, plan, used, remaining, days, breakdown }) {
  const left = remaining?.toLocaleString() ?? "unlimited";
  element("#name").textContent = name;
  element("#summary").textContent = `Plan ${plan}: ${used.toLocaleString()} used in this period, ${left} left.`;

  const peak = Math.max(1, ...days.map((day) => day.used));
  element("#chart").replaceChildren(...withIdleDays(days).map((day) => chartRow(day, peak)));
  drawBreakdown(breakdown);
  element("main").hidden = false;
}

element("form").addEventListener("submit", async (event) => {
  event.preventDefault();
  element("main").hidden = true;
  element("#status").textContent = "";

  const key = /** @type {HTMLInputElement} */ (element("input")).value;
  const response = await fetch("/account/usage", { headers: { "X-Api-Key": key }, cache: "no-store" }).catch(() => undefined);

  if (response?.ok) draw(await response.json());
  else if (response?.status === 401) element("#status").textContent = "This API key is not valid.";
  else element("#status").textContent = "Your usage cannot be read now. Try again later.";
});
