// Behaviour of all pages: live updates, dialogs, selection and keys. htmx sends the requests and inserts the responses.

const { htmx } = window;
const byId = (id) => document.getElementById(id);
const dialog = byId("dialog");
const title = document.title;
/** Requests carry the session's cookie only below this path (session.js). */
const { session = "" } = document.documentElement.dataset;

// Live updates

/** A page without an update for this long is marked as out of date. */
const silenceMs = 45_000;
/** Pages that poll are disconnected between two updates, which is not an outage. */
const graceMs = 6000;

let stream;
let outageTimer;

function showConnection(isLive) {
  const text = isLive ? "Live" : "Reconnecting…";
  if (byId("connection").textContent !== text) byId("connection").textContent = text;
  document.body.classList.toggle("disconnected", !isLive);
}

function expectUpdate(withinMs) {
  clearTimeout(outageTimer);
  outageTimer = setTimeout(() => {
    showConnection(false);
    connect();
  }, withinMs);
}

function connect() {
  stream?.close();
  clearTimeout(outageTimer);
  if (document.hidden || !("live" in document.body.dataset)) return;
  let hasFailed = false;
  stream = new EventSource(`${session}/live${location.pathname}${location.search}`);
  stream.addEventListener("region", ({ data }) => {
    const { id, html } = JSON.parse(data);
    const target = byId(id);
    if (target === null) location.reload();
    else void htmx.swap({ text: html, target, sourceElement: target, swap: "innerMorph" });
  });
  stream.addEventListener("current", () => {
    hasFailed = false;
    showConnection(true);
    expectUpdate(silenceMs);
  });
  stream.addEventListener("reload", () => {
    stream.close();
    location.reload();
  });
  stream.addEventListener("error", () => {
    if (!hasFailed) expectUpdate(graceMs);
    hasFailed = true;
  });
  expectUpdate(silenceMs);
}

document.addEventListener("visibilitychange", connect);

/** Shows the number of problems in the title of the tab. */
function showAlerts() {
  const count = document.querySelector("[data-alerts]")?.textContent;
  document.title = count === undefined ? title : `(${count}) ${title}`;
}

// Dialogs and notices

function showFailure(text) {
  const notice = Object.assign(document.createElement("p"), {
    className: "notice failed",
    textContent: text,
  });
  (dialog.open ? dialog : byId("notices")).append(notice);
  setTimeout(() => notice.remove(), 8000);
}

document.addEventListener("htmx:config:request", ({ detail }) => {
  detail.ctx.request.headers["X-CSRF-Token"] = document.body.dataset.csrf;
  detail.ctx.request.action = session + detail.ctx.request.action;
});

document.addEventListener("htmx:before:history:update", ({ detail }) => {
  detail.history.path = detail.history.path.replace(session, "");
});

// A link keeps its plain address, so that a copy of it reveals nothing. A plain click skips the detour through the login page.
document.addEventListener("click", (event) => {
  const link = event.target.closest('a[href^="/"]');
  if (link === null || event.altKey || event.ctrlKey || event.metaKey || event.shiftKey) return;
  event.preventDefault();
  location.assign(session + link.getAttribute("href"));
});

document.addEventListener("htmx:error", () =>
  showFailure("The head did not respond. Check whether the change was made."),
);

document.addEventListener("htmx:finally:swap", ({ detail }) => {
  const { request, response } = detail.ctx;
  if (request?.method === "GET") connect();
  else if (request !== undefined && response.headers.has("HX-Retarget")) finishAction();
  else if (request !== undefined) openDialog();
  showSelection();
  showAlerts();
});

function openDialog() {
  if (!dialog.open) dialog.showModal();
  else if (!dialog.contains(document.activeElement)) dialog.querySelector("[autofocus]")?.focus();
}

function finishAction() {
  dialog.close();
  byId("results")?.reset();
  const notice = byId("notices").lastElementChild;
  setTimeout(() => notice?.remove(), 8000);
}

dialog?.addEventListener("close", () => {
  if (!dialog.open) dialog.replaceChildren();
});

document.addEventListener("click", ({ target }) => {
  if (target.closest("[data-close]") !== null) dialog.close();
  if (target.closest("#theme") !== null) switchTheme();
  for (const menu of document.querySelectorAll(".menu[open]"))
    if (!menu.querySelector("summary").contains(target)) closeMenu(menu);
});

function closeMenu(menu) {
  if (menu.contains(document.activeElement)) menu.querySelector("summary").focus();
  menu.open = false;
}

function switchTheme() {
  const { dataset } = document.documentElement;
  const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  const next = (dataset.theme || system) === "dark" ? "light" : "dark";
  // The theme of the system is not stored, so that the page follows it when it changes.
  dataset.theme = next === system ? "" : next;
  localStorage.setItem("theme", dataset.theme);
}

// Selection in the node list

const nodeBoxes = () => [...document.querySelectorAll('input[name="node"]')];

function showSelection() {
  const bulk = byId("bulk");
  if (bulk === null) return;
  const boxes = nodeBoxes();
  const count = boxes.filter((box) => box.checked).length;
  bulk.hidden = count === 0;
  const text = byId("every")?.checked ? "All matching nodes" : `${count} selected`;
  if (byId("selected").textContent !== text) byId("selected").textContent = text;
  const all = byId("select-page");
  if (all === null) return;
  all.checked = count === boxes.length;
  all.indeterminate = count > 0 && count < boxes.length;
}

document.addEventListener("change", ({ target }) => {
  if (target.id === "select-page" || (target.id === "every" && target.checked))
    for (const box of nodeBoxes()) box.checked = target.checked;
  if (target.id !== "every" && !target.checked && byId("every") !== null) byId("every").checked = false;
  showSelection();
});

// Keys

/** Moves the focus within a grid of nodes, which is one stop for the Tab key. */
function moveInGrid(event) {
  const grid = event.target.closest("[data-arrow-keys]");
  if (grid === null) return;
  const cells = [...grid.children];
  const index = cells.indexOf(event.target);
  const columns = getComputedStyle(grid).gridTemplateColumns.split(" ").length;
  const next = new Map([
    ["ArrowLeft", index - 1],
    ["ArrowRight", index + 1],
    ["ArrowUp", index - columns],
    ["ArrowDown", index + columns],
    ["Home", 0],
    ["End", cells.length - 1],
  ]).get(event.key);
  if (next === undefined) return;
  event.preventDefault();
  cells[next]?.focus();
}

document.addEventListener("keydown", (event) => {
  if (event.altKey || event.ctrlKey || event.metaKey || dialog === null || dialog.open) return;
  if (event.key === "Escape") for (const menu of document.querySelectorAll(".menu[open]")) closeMenu(menu);
  if (event.key !== "/" || event.target.matches("select, input:not([type=checkbox])"))
    return moveInGrid(event);
  event.preventDefault();
  if (byId("range") === null) location.assign("/nodes#range");
  else byId("range").focus();
});

// A login ends the browser's former session, whose cookie it must carry for that.
document
  .querySelector('form[action="/login"]')
  ?.setAttribute("action", `${localStorage.getItem("session") ?? ""}/login`);
// A login link is used by a POST request, so that a program that previews the link does not use it up.
byId("link-login")?.submit();
showSelection();
showAlerts();
connect();
