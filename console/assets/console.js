// What the pages can do beyond links and forms. They work without it.
"use strict";

// "/" goes to the page's search, as in many tools.
document.addEventListener("keydown", (event) => {
  const typing = event.target.closest("input, textarea, select, [contenteditable]");
  if (event.key !== "/" || typing || event.ctrlKey || event.metaKey || event.altKey) return;
  const search = document.querySelector("input[type=search]");
  if (search) {
    event.preventDefault();
    search.focus();
    search.select();
  }
});

// A choice in a filter needs no second click.
for (const field of document.querySelectorAll(".filter select, .filter input[type=checkbox]")) {
  if (!field.closest("[data-wait]")) field.addEventListener("change", () => field.form.requestSubmit());
}

const parsed = (html) => new DOMParser().parseFromString(html, "text/html");
const fetched = async (url, signal) => parsed(await (await fetch(url, { signal })).text());

// A page that shows progress reloads itself. A reload loses the focus, so it waits for whoever is using the keyboard.
if (document.querySelector("#reloads")) {
  const reloadIn = (seconds) => setTimeout(() => location.reload(), seconds * 1000);
  let timer = reloadIn(2);
  document.addEventListener("keydown", () => {
    clearTimeout(timer);
    timer = reloadIn(15);
  });
  // A reload would cancel the request of a form or link that is still on its way.
  addEventListener("beforeunload", () => clearTimeout(timer));
}

// A click on a record opens it below its line.
document.addEventListener("click", async (event) => {
  const link = event.target.closest("a") || event.target.closest(".messages tbody tr:not(.open)")?.querySelector("a[data-record]");
  if (!link?.matches("[data-record]") || event.ctrlKey || event.metaKey || event.shiftKey || String(getSelection())) return;
  event.preventDefault();
  const line = link.closest("tr");
  if (line.nextElementSibling?.classList.contains("open")) {
    line.nextElementSibling.remove();
    link.setAttribute("aria-expanded", "false");
    return;
  }
  // After a login has expired, a proxy redirects to the provider, which only a navigation can follow.
  const record = (await fetched(link.href).catch(() => null))?.querySelector("#record");
  if (!record) return location.assign(link.href);
  record.querySelectorAll("[id]").forEach((e) => e.removeAttribute("id"));
  record.removeAttribute("id");
  record.querySelectorAll('a[href^="?"]').forEach((a) => (a.href = link.href + a.getAttribute("href")));
  const row = line.parentNode.insertRow(line.sectionRowIndex + 1);
  row.className = "open";
  const cell = row.insertCell();
  cell.colSpan = line.closest("table").tHead.rows[0].cells.length;
  cell.append(document.importNode(record, true));
  link.setAttribute("aria-expanded", "true");
});

// A search that is not over goes on by itself, and can be stopped.
async function searchOn() {
  const found = document.querySelector("#found");
  const stop = new AbortController();
  const button = document.createElement("button");
  button.textContent = "Stop";
  button.addEventListener("click", () => stop.abort());
  for (let part = found.querySelector("#progress"); part?.hasAttribute("data-searching"); part = found.querySelector("#progress")) {
    const next = part.querySelector("a[rel=next]");
    const url = next.href;
    next.replaceWith(button);
    let page;
    try {
      page = await fetched(url, stop.signal);
    } catch {
      const link = document.createElement("a");
      link.className = "button";
      link.href = url;
      link.textContent = "Search on";
      button.replaceWith(link);
      return;
    }
    const more = page.querySelector("#progress");
    if (!more) return location.assign(url);
    addNotes(page, found);
    const lines = page.querySelectorAll("#found tbody tr");
    found.querySelector("tr.nothing")?.remove();
    found.querySelector("tbody").append(...[...lines].filter((line) => !line.matches(".nothing") || !found.querySelector("tbody tr")));
    if (found.querySelectorAll("tbody tr").length >= 50) more.removeAttribute("data-searching");
    part.replaceWith(more);
  }
}
if (document.querySelector("#progress[data-searching]")) searchOn();

// addNotes shows the notes of a fetched page that this page lacks.
function addNotes(page, before) {
  const shown = new Set([...document.querySelectorAll("main > .note")].map((note) => note.textContent));
  before.before(...[...page.querySelectorAll("main > .note:is([role=status].warn, [role=alert])")].filter((note) => !shown.has(note.textContent)));
}

// A link to a record is copied. Browsers allow that only on localhost and with HTTPS. Elsewhere the
// link opens, and its address can be copied from there.
document.addEventListener("click", (event) => {
  const link = event.target.closest("a[data-copy]");
  if (!link || !navigator.clipboard || event.ctrlKey || event.metaKey || event.shiftKey) return;
  event.preventDefault();
  navigator.clipboard.writeText(link.href).then(() => (link.textContent = "Link copied"), () => location.assign(link.href));
});

// A form that changes something is sent once, also after a double click. It can be sent again
// after an edit, or when the page is shown again. Otherwise, as after Stop, a later click asks first.
// A button in a list asks before it removes something.
const doubleClickMillis = 2000;
let sentForms = new WeakMap();
addEventListener("pageshow", (event) => { if (event.persisted) sentForms = new WeakMap(); });
document.addEventListener("input", (event) => sentForms.delete(event.target.form));
document.addEventListener("submit", (event) => {
  const form = event.target;
  const question = sentForms.has(form) ? "This was already sent, and may have taken effect. Send it again?" : form.dataset.confirm;
  const doubleClick = sentForms.has(form) && event.timeStamp - sentForms.get(form) < doubleClickMillis;
  if (doubleClick || (question && !confirm(question))) event.preventDefault();
  else if (form.getAttribute("method") === "post") sentForms.set(form, event.timeStamp);
});

// Pages arrive with times in UTC. A viewer can choose the browser's zone, which then also applies to the times that the viewer types.
const localZone = Intl.DateTimeFormat().resolvedOptions().timeZone;
const zoneChoice = document.querySelector("#local-time");
function showTimes(root) {
  const local = zoneChoice.checked;
  for (const time of root.querySelectorAll("time[data-clock]")) {
    const at = new Date(time.dateTime);
    const shifted = new Date(at - (local ? at.getTimezoneOffset() * 60_000 : 0));
    if (!isNaN(shifted)) time.textContent = shifted.toISOString().replace("T", " ").replace("Z", "");
  }
  for (const label of root.querySelectorAll("[data-zone]:not(form *)")) label.textContent = label.textContent.replace(/\b(UTC|local)\b/, local ? "local" : "UTC");
}
// A form sends the zone that its labels name. A time that came with the page's address keeps its zone until the viewer chooses another.
function setZone(form, zone) {
  form.elements.zone.value = zone;
  const rename = (text) => text.replace(/\([^()]*\)$/, () => `(${zone || "UTC"})`);
  for (const label of form.querySelectorAll("[data-zone]")) {
    if (label.placeholder) label.placeholder = rename(label.placeholder);
    else label.textContent = rename(label.textContent);
  }
}
const chosenZone = () => (zoneChoice.checked ? localZone : "");
const typedTimes = document.querySelectorAll("[data-typed-time]");
zoneChoice.checked = localStorage.getItem("gregor-times") === "local";
for (const time of typedTimes) setZone(time.form, time.defaultValue ? time.form.elements.zone.value : chosenZone());
zoneChoice.parentElement.title = localZone;
zoneChoice.addEventListener("change", () => {
  localStorage.setItem("gregor-times", zoneChoice.checked ? "local" : "utc");
  showTimes(document);
  for (const time of typedTimes) {
    setZone(time.form, chosenZone());
    time.dispatchEvent(new Event("input", { bubbles: true })); // The text now means another time.
  }
});
showTimes(document);
new MutationObserver((changes) => {
  for (const node of changes.flatMap((change) => [...change.addedNodes])) {
    if (node instanceof Element) showTimes(node);
  }
}).observe(document.querySelector("main"), { childList: true, subtree: true });
