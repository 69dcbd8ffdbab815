// Draws the answer of /account/usage. Text enters the page only through textContent.
/* global document, fetch */

/** @typedef {{ day?: string | null, used: number }} Day */
/** @typedef {{ name: string, plan: string, used: number, remaining?: number | null, days: Day[] }} Usage */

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

/** @param {Usage} usage */
function draw({ name, plan, used, remaining, days }) {
  const left = remaining?.toLocaleString() ?? "unlimited";
  element("#name").textContent = name;
  element("#summary").textContent = `Plan ${plan}: ${used.toLocaleString()} used in this period, ${left} left.`;

  const peak = Math.max(1, ...days.map((day) => day.used));
  element("#chart").replaceChildren(...withIdleDays(days).map((day) => chartRow(day, peak)));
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
