// Live updates and editor aids. Every page also works without this file.

const refreshMs = 2000;
const timeoutMs = 30000;
const draftMs = 300;
const byId = (id) => document.getElementById(id);
const controls = (element) => [...element.querySelectorAll("a, button, summary")];

// A row must not move while the user is about to open it, and a form must keep what they have typed.
const inUse = ":active, [aria-busy], td a:hover, td a:focus-visible, details[open], [data-edited], :is(input, select, textarea):focus";

/** Adds and removes those children of a list that have an id. The others stay where they are. */
function updateList(list, fresh) {
  const byIds = (parent) => new Map([...parent.children].filter((child) => child.id).map((child) => [child.id, child]));
  const shown = byIds(list);
  const wanted = byIds(fresh);
  shown.forEach((child, id) => wanted.has(id) || child.remove());

  let previous;
  for (const [id, child] of wanted) {
    const next = shown.get(id) ?? child.cloneNode(true);
    if (!next.isConnected) list.insertBefore(next, previous ? previous.nextSibling : list.firstChild);
    previous = next;
  }
}

/** Copies the live parts of a fresh page, keeping the user's focus and selection. */
function update(page) {
  // The id that guards the forms differs in each answer, and is no reason to replace them.
  const once = document.querySelector("[name=once]");
  if (once) page.querySelectorAll("[name=once]").forEach((field) => { field.value = once.value; });

  for (const list of document.querySelectorAll("[data-live-list]")) {
    const fresh = page.getElementById(list.id);
    if (fresh) updateList(list, fresh);
  }

  // Inner parts come first, so that they do not make an outer one differ.
  for (const part of [...document.querySelectorAll("[data-live]")].reverse()) {
    const fresh = page.getElementById(part.id);
    const selected = !getSelection().isCollapsed && getSelection().containsNode(part, true);
    if (!fresh || selected || part.querySelector(inUse) || fresh.isEqualNode(part)) continue;
    const focused = controls(part).indexOf(document.activeElement);
    part.replaceChildren(...fresh.cloneNode(true).childNodes);
    controls(part)[focused]?.focus({ preventScroll: true });
  }
}

/** Fetches a page. After a failure it tells the user and returns null. */
async function load(url, options) {
  let page, problem;
  try {
    const response = await fetch(url, { ...options, signal: AbortSignal.timeout(timeoutMs) });
    page = new DOMParser().parseFromString(await response.text(), "text/html");
    if (new URL(response.url).pathname.endsWith("/sign-in")) {
      problem = "Your session has ended. Reload to sign in, or sign in from another tab to keep what you have typed.";
    } else if (!response.ok) {
      problem = page.querySelector("[role=alert]:not([hidden])")?.textContent ?? `Updates fail with status ${response.status}. Retrying…`;
    }
  } catch {
    problem = "The coordinator does not answer, so this page is out of date. Retrying…";
  }
  const offline = byId("offline");
  offline.hidden = !problem;
  if (problem && offline.textContent !== problem) offline.textContent = problem;
  return problem ? null : page;
}

async function keepFresh() {
  const button = byId("pause"); // a page that refreshes only its banner has none
  button?.removeAttribute("hidden");
  button?.addEventListener("click", () => {
    button.textContent = button.classList.toggle("paused") ? "Paused" : "Live";
  });
  for (;;) {
    await new Promise((resolve) => setTimeout(resolve, refreshMs));
    if (document.hidden || button?.classList.contains("paused")) continue;
    const url = document.body.dataset.refresh;
    const page = await load(url);
    if (page && url === document.body.dataset.refresh) update(page);
  }
}

/** Marks a submitted form as busy, and does not send it again meanwhile. One with data-stay is sent without leaving the page. */
async function submit(event) {
  const { target: form, submitter: button } = event;
  if ("download" in form.dataset) return; // the page stays, so nothing would end the busy state
  if (button?.hasAttribute("aria-busy")) {
    event.preventDefault();
    return;
  }

  button?.setAttribute("aria-busy", "true");
  if (!("stay" in form.dataset)) {
    setTimeout(() => button?.removeAttribute("aria-busy"), timeoutMs); // the user may have stopped the request
    return;
  }

  event.preventDefault();
  const body = new URLSearchParams(new FormData(form, button));
  body.delete("once"); // each press is meant
  const page = await load(form.action, { method: "POST", body });
  button.removeAttribute("aria-busy");
  if (page) {
    document.body.dataset.refresh = page.body.dataset.refresh;
    update(page);
  }
}

/** Keeps the editor's text and review in the browser's history, from which Back and Reload restore them. */
function keepDraft(editor) {
  const field = (name) => editor.querySelector(`[name=${name}]`);
  const draft = history.state;
  if (draft && !("sent" in editor.dataset)) {
    document.title = draft.title;
    editor.innerHTML = draft.html;
    field("yaml").value = draft.yaml;
    field("message").value = draft.message;
  }

  const html = editor.innerHTML;
  let timer;
  const save = () => {
    clearTimeout(timer);
    // This also turns the answer to a form into a plain address, which the browser opens without asking.
    history.replaceState({ title: document.title, html, yaml: field("yaml").value, message: field("message").value }, "", location.href);
  };
  editor.addEventListener("change", save);
  editor.addEventListener("input", () => {
    clearTimeout(timer);
    timer = setTimeout(save, draftMs); // browsers limit the rate of changes to the history
  });
  if ("sent" in editor.dataset) save();
}

/** Adds line numbers, marks the lines with errors, and links the errors to them. */
function enhanceEditor(text) {
  const gutter = byId("gutter");
  const errors = [...document.querySelectorAll("[data-line]")];
  const number = () => {
    gutter.replaceChildren(...text.value.split("\n").map((_, i) => {
      const line = document.createElement("div");
      line.textContent = i + 1;
      line.classList.toggle("bad", errors.some((error) => Number(error.dataset.line) === i + 1));
      return line;
    }));
  };
  const goTo = (error) => {
    const index = error.dataset.line - 1;
    const end = text.value.split("\n").slice(0, index + 1).join("\n").length;
    text.focus();
    text.setSelectionRange(end, end);
    text.scrollTop = index * gutter.firstChild.offsetHeight - text.clientHeight / 2;
  };
  text.addEventListener("input", number);
  text.addEventListener("scroll", () => { gutter.scrollTop = text.scrollTop; });
  for (const error of errors) {
    error.addEventListener("click", (event) => {
      event.preventDefault();
      goTo(error);
    });
  }
  number();
  if (errors.length) goTo(errors[0]);
}

document.addEventListener("submit", submit);
addEventListener("pageshow", () => document.querySelector("[aria-busy]")?.removeAttribute("aria-busy"));
document.addEventListener("input", (event) => event.target.form?.setAttribute("data-edited", ""));
if (byId("editing")) {
  keepDraft(byId("editing"));
  enhanceEditor(byId("yaml"));
}
if (document.body.dataset.refresh) keepFresh();

// A copied or reloaded address must not confirm the action again.
const address = new URL(location);
if (address.searchParams.has("done")) {
  address.searchParams.delete("done");
  history.replaceState(null, "", address);
}
