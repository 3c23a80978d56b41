// Uses the pages under /ui as people do, and fails with the first thing that is wrong.
//
//     node browser.js http://127.0.0.1:9644/ui
//     node browser.js http://127.0.0.1:9644/ui DIRECTORY     takes pictures of the main pages instead
//     FOLLOWING=Copying node browser.js ...                  looks only at the page of a link, which must match
//     BUCKET=DIRECTORY node browser.js ...                   only drains a broker and takes the bucket away
//     PROXIED=1 node browser.js ...                          only logs in and works below the path prefix of a proxy
//     SIGN_ON=member|outsider node browser.js ...            only logs in at an identity provider, and works with its token
//     FORMS=1 node browser.js ...                            only checks that forms do what they show, also without JavaScript and on a phone
//     SECURED=1 node browser.js ...                          only logs in and out over HTTPS
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { chromium } = require("playwright-core");

const [site, shots] = process.argv.slice(2);
const pages = ["/", "/topics", "/topics/orders", "/topics/orders/partitions", "/topics/orders/groups", "/topics/orders/producers", "/topics/orders/validation", "/topics/orders/settings",
  "/topics/orders/write", "/topics/orders/records/0/0", "/topics/__consumer_offsets", "/live", "/groups", "/group?id=billing", "/group/reset?id=billing&to=start",
  "/brokers", "/brokers/1/", "/brokers/1/drain", "/partitions", "/transactions", "/access", "/schemas", "/topics/hostile", "/new-topic", "/login",
  "/new-schema?subject=invoices-value", "/schema?subject=invoices-value&since=1", "/topics/invoices", "/topics/invoices/write", "/topics/refunds/producers",
  "/access/acl", "/access/user", "/access/quota", "/clients", "/client?name=shop", "/topics/orders/clients", "/topics/hostile/clients",
  "/topics/orders?columns=order.id,total", "/docs/", "/docs/doctor.md", "/docs/?q=reset+offsets"];
const phone = { width: 390, height: 800 };
const attack = '"><img src=x onerror="window.attacked=1">';
const done = (what) => console.log("ok:", what);

// reach presses Tab until an element has the focus.
async function reach(page, selector) {
  // Unlike a handle, a locator survives a reload that comes before the first key.
  const focused = page.locator(selector).first().and(page.locator(":focus"));
  for (let presses = 0; !(await focused.count()); presses++) {
    assert.ok(presses < 80, `${page.url()}: the keyboard does not reach ${selector}`);
    await page.keyboard.press("Tab");
  }
}

// submit fills in a form and presses a button, with the keyboard alone. true ticks a box.
async function submit(page, at, fields, button, expected) {
  if (at) await page.goto(site + at);
  await reach(page, "a.skip");
  await page.keyboard.press("Enter");
  for (const [selector, text] of Object.entries(fields)) {
    await reach(page, selector);
    await page.keyboard.press(text === true ? "Space" : "ControlOrMeta+a");
    if (text !== true) await page.keyboard.insertText(text);
  }
  await reach(page, `main button:text-is("${button}")`);
  await Promise.all([page.waitForEvent("load"), page.keyboard.press("Enter")]);
  assert.match(await page.innerText("main"), expected);
}

// clickableInEveryWindow fails if a control of the menu is hidden, covered or cannot be scrolled into view.
async function clickableInEveryWindow(page, selector) {
  const before = page.viewportSize();
  for (const size of [{ width: 320, height: 560 }, phone, { width: 896, height: 800 }, { width: 932, height: 380 }, before]) {
    await page.setViewportSize(size);
    await page.locator(selector).click({ trial: true, timeout: 5000 });
  }
}

async function useSchemas(page) {
  const total = { name: "total", type: { type: "bytes", logicalType: "decimal", precision: 9, scale: 2 } };
  const due = { name: "due", type: { type: "int", logicalType: "date" } };
  const invoice = (...fields) => JSON.stringify({ type: "record", name: "Invoice", fields: [...fields, total, due] });
  await submit(page, "/new-schema", { "#subject": "invoices-value", "#schema": invoice({ name: "id", type: "int" }) }, "Register", /is registered/);
  await submit(page, "/new-schema?subject=invoices-value", { "#schema": invoice({ name: "vat", type: "int" }) }, "Only check", /vat/);
  await submit(page, "", { "#schema": invoice({ name: "id", type: "long" }, { name: "currency", type: "string", default: "EUR" }) }, "Register", /Version 2/);
  await submit(page, "", {}, "Compare", /\+ +"name": "currency"/);
  await page.request.post(site + "/new-topic", { form: { name: "invoices", partitions: 1 } });
  await submit(page, "/topics/invoices/write", { "#value": '{"id": 1042, "total": 12.5, "due": "soon"}' }, "Write", /\$\.due: a time such as/);
  await submit(page, "", { "#value": '{"id": 1042, "total": 12.5, "due": "2026-01-31"}' }, "Write", /"currency":"EUR","total":12.50,"due":"2026-01-31"/);
}

async function addAccess(page, user) {
  await submit(page, "/access/user", { "#user": user, "#password": "secret", "#again": "secret" }, "Create", /password was set/);
  const suspect = user === attack; // the name begins with a quote
  await submit(page, "/access/acl", { "#principal": user, "[value=read]": true, "#name": "orders" }, "Add", suspect ? /Check this ACL/ : /ACLs were added/);
  if (suspect) await submit(page, "", { "[name=unchecked]": true }, "Add", /ACLs were added/);
  await submit(page, "/access/quota", { "#user": user, "#value": "1000000" }, "Set", /producer_byte_rate = 1000000/);
}

// decline presses a button, and answers its question with no.
async function decline(page, button, question) {
  page.declining = true;
  const [dialog] = await Promise.all([page.waitForEvent("dialog"), page.click(`main button:text-is("${button}")`)]);
  assert.match(dialog.message(), question);
  page.declining = false;
  await page.reload();
}

async function resetOnePartition(page) {
  await page.request.post(site + "/group/reset", { form: { id: "billing", topic: "payments", to: "start" } });
  await page.goto(site + "/group?id=billing");
  await page.click("[aria-label='Reset payments-1']");
  await page.fill("#value", "1");
  await page.click("text=Show what changes");
  await page.waitForURL(/to=shift/);
  await submit(page, "", {}, "Set 1 offset", /payments\s+0\s+0\s.*payments\s+1\s+1\s.*payments\s+2\s+0\s/s);
  await submit(page, "/group/reset?id=billing&to=offset", { "#topic": "payments", "#partitions": "0, 2", "#value": "9,894" }, "Show what changes", /Set 2 offsets/);
  await submit(page, "/group/reset?id=billing&topic=payments&to=time", { "#value": "1d" }, "Show what changes", /Set 3 offsets/);
}

async function takeFinalSteps(page) {
  await page.goto(site + "/group?id=ledger");
  await decline(page, "Delete the group with its offsets", /ledger/);
  await submit(page, "", {}, "Delete the group with its offsets", /group was deleted/);
  await submit(page, "/new-topic", { "#name": "prices", "#settings": "cleanup.policy=compact\nsegment.bytes=64 MiB" }, "Create", /was created/);
  await page.fill("#count", "5");
  await decline(page, "Add", /cannot be removed/);
  await submit(page, "", { "#count": "4" }, "Add", /partitions were added/);
  await page.goto(site + "/topics/prices/settings?edit=retention.ms");
  await decline(page, "Set", /will be deleted/);
  await submit(page, "", { "#value": "3 days" }, "Set", /259200000 \(3 days\).*67108864/s);
  assert.doesNotMatch(await page.innerText("main"), /Delete all records/);
}

// hardToRead returns the cells of a page that are off the screen, or whose column has a name that is not shown.
function hardToRead() {
  const cells = [...document.querySelectorAll(".scroll > table > tbody > tr > *")].filter((cell) => cell.checkVisibility());
  return cells.filter((cell) => {
    const head = cell.closest("table").tHead.rows[0].cells;
    const hasName = cell.tagName === "TD" && cell.parentElement.cells.length === head.length && !head[cell.cellIndex].querySelector(".unseen");
    const named = !hasName || getComputedStyle(cell, "::before").content.includes(head[cell.cellIndex].textContent.trim());
    return !named || cell.getBoundingClientRect().right > innerWidth;
  }).map((cell) => cell.outerHTML);
}

// cutOff returns the names and values of a page that are wider than their place.
function cutOff() {
  const places = document.querySelectorAll("summary:has(> .name), .labelled td > div, td.clip.wide");
  return [...places].filter((e) => e.checkVisibility() && e.scrollWidth > e.clientWidth).map((e) => e.outerHTML);
}

async function previewFollowsItsForm(open) {
  const reset = "/group/reset?id=billing&topic=orders&partitions=0";
  const page = await open({ timezoneId: "Asia/Kolkata" });
  await submit(page, reset + "&to=time", { "#value": "2026-01-31 13:45" }, "Show what changes", /from 2026-01-31 13:45:00 \+00:00 \(UTC\)/);
  await page.check("#local-time");
  assert.doesNotMatch(await page.innerText("main"), /What changes|Set 1 offset/);
  const zone = (await page.innerText("#to option:checked")).match(/\(Asia.*\)/)[0];
  await submit(page, "", {}, "Show what changes", /from 2026-01-31 13:45:00 \+05:30/);
  assert.ok((await page.innerText("[data-preview-of]")).includes(zone));
  await page.fill("#partitions", "1");
  assert.doesNotMatch(await page.innerText("main"), /What changes|Set 1 offset/);
  assert.deepEqual(page.faults, []);
  done("a preview names its time and zone, and goes when the form is edited");

  const plain = await open({ javaScriptEnabled: false });
  await submit(plain, reset + "&to=offset", { "#value": "3" }, "Show what changes", /Set 1 offset/);
  await plain.focus("#value");
  await Promise.all([plain.waitForEvent("load"), plain.keyboard.press("Enter")]);
  assert.match(await plain.innerText("h1"), /Reset offsets/, "Enter only shows the preview");
  await submit(plain, "", { "#value": "5" }, "Set 1 offset", /Nothing was changed: The form has changed/);
  await submit(plain, "", {}, "Set 1 offset", /offsets were set.*orders\s+0\s+5\s/s);
  done("without JavaScript, the broker refuses a preview that differs from the form");
}

// enterDoesNothing types a name into the field that confirms a deletion, and presses Enter.
async function enterDoesNothing(page, at, name) {
  await page.goto(site + at);
  const sent = [];
  page.on("request", (r) => r.method() === "POST" && sent.push(r.url()));
  await page.fill("[name=confirm]", name);
  await page.keyboard.press("Enter");
  await page.reload();
  assert.deepEqual(sent, [], at);
}

async function deleteOnlyWhatIsChosen(page, name) {
  await submit(page, "/new-topic", { "#name": name, "#retention": "3 Days" }, "Create", /was created/);
  await submit(page, `/topics/${name}/write`, { "#value": "first" }, "Write", /was written/);
  const settings = `/topics/${name}/settings`;
  await enterDoesNothing(page, settings, name);
  await submit(page, "", { "[name=confirm]": "mistyped" }, "Delete the topic", /Nothing was changed/);
  await page.click("[aria-label='Change cleanup.policy']");
  await submit(page, "", { "#value": "compact" }, "Set", /was applied/);
  await enterDoesNothing(page, settings, name);
  await submit(page, settings + "?edit=cleanup.policy", {}, "Back to the default", /was applied/);
  await submit(page, "", { "[name=confirm]": name }, "Delete all records", /All records were deleted/);
  await page.reload();
  assert.doesNotMatch(await page.innerText("main"), /were deleted/);
  await submit(page, settings, { "[name=confirm]": name }, "Delete the topic", /topic was deleted/);

  const fields = Array.from({ length: 60 }, (_, i) => ({ name: "field" + i, type: "int" }));
  for (const more of [[], [{ name: "added", type: "int", default: 0 }]]) {
    const schema = JSON.stringify({ type: "record", name: "Long", fields: [...fields, ...more] });
    await submit(page, "/new-schema", { "#subject": name, "#schema": schema }, "Register", /is registered/);
  }
  await submit(page, "", {}, "Compare", /adds 5 lines and removes 0 lines/);
  const change = await page.locator("ins").last().boundingBox();
  assert.ok(change.y > 0 && change.y + change.height < page.viewportSize().height, "the change is in the window");
  await enterDoesNothing(page, "/schema?subject=" + name, name);
  await submit(page, "", { "[name=confirm]": name }, "Delete version 2", /The version was deleted/);
  assert.deepEqual(page.faults, []);
}

// answerQuestions goes back from a question and on, which must carry the fields of the form.
async function answerQuestions(page, name) {
  const topic = "/topics/" + name;
  await submit(page, "/new-topic", { "#name": name, "#partitions": "1" }, "Create", /was created/);
  await submit(page, topic + "/settings?edit=delivery.delay.ms", { "#value": "1h" }, "Set", /has changed from the default 0 to 3600000/);
  await submit(page, topic + "/write", { "#value": "later" }, "Write", /Consumers get it at \d{4}-.*due \d{4}-.*later/s);
  await submit(page, topic + "/settings?edit=delivery.delay.ms", { "#value": "0" }, "Set", /1 waiting record would be delivered at once/);
  await submit(page, "", {}, "Go back", /1 record waits/);
  assert.equal(await page.inputValue("#value"), "0");
  await submit(page, "", { "[name=confirm]": name }, "Delete all records", /1 waiting record would be deleted/);
  await submit(page, "", {}, "Delete all records", /All records were deleted.*from 0 to 1/s);

  const password = { "#password": "secret", "#again": "secret" };
  await submit(page, "/access/quota", { "#user": name, "#value": "1 MB/s" }, "Set", /quota was applied/);
  await submit(page, "/access/user", { "#user": name, ...password }, "Create", /which the new user gets at once/);
  await submit(page, "", {}, "Go back", /New user/);
  await submit(page, "", password, "Create", /which the new user gets at once/);
  await submit(page, "", password, "Create the user", /password was set.*stays 1000000 B\/s/s);
  assert.deepEqual(page.faults, []);
}

async function useForms(open) {
  await previewFollowsItsForm(open);
  await deleteOnlyWhatIsChosen(await open(), "with-scripts");
  await deleteOnlyWhatIsChosen(await open({ javaScriptEnabled: false }), "without-scripts");
  done("with and without JavaScript: Enter deletes nothing, a refused form has working links, and Compare shows the change");

  await answerQuestions(await open(), "delayed");
  await answerQuestions(await open({ javaScriptEnabled: false }), "delayed-plain");
  done("with and without JavaScript: a question keeps its form");

  const page = await open({ viewport: phone });
  await page.goto(site + "/topics/orders/write");
  await page.$eval("#value", (field) => (field.value = "€ ".repeat(250_000)));
  await page.click("main button:text-is('Write')");
  assert.match(await page.innerText("[role=alert]"), /Nothing was sent/);
  assert.equal(await page.$eval("#value", (field) => field.value.length), 500_000);
  await submit(page, "", { "#value": "short" }, "Write", /was written/);
  done("a form that is too large keeps what was typed");

  await submit(page, "/new-schema", { "#subject": "payments-value", "#schema": '"int"' }, "Register", /is registered/);
  await page.request.post(site + "/topics/payments/validation", { form: { "schema.validation.action": "report", "value.schema.validation": "id" } });
  await page.request.post(site + "/topics/payments/write", { form: { value: "no schema", "value-as": "text" } });
  for (const [at, expected] of [["/groups", /billing/], ["/group?id=billing", /Reset/], ["/transactions", /Abort/], ["/topics/payments/validation", /Reported/], ["/topics/orders", /ada/]]) {
    await page.goto(site + at);
    await reloadUntil(page, expected);
    assert.deepEqual(await page.evaluate(hardToRead), [], at);
  }
  const long = "com.example.payments.authorisation_requests.version2.dead_letter_queue";
  await page.request.post(site + "/new-topic", { form: { name: long } });
  await page.request.post(`${site}/topics/${long}/write`, { form: { value: long, headers: "name=value" } });
  for (const [at, expected] of [["/", /billing/], ["/clients", /dead_letter/], ["/topics/" + long, /1 record/]]) {
    await page.goto(site + at);
    await reloadUntil(page, expected);
    await page.evaluate((name) => document.querySelectorAll("summary > .name").forEach((e) => (e.textContent = name)), long);
    assert.deepEqual(await page.evaluate(cutOff), [], at);
  }
  await page.goto(site + "/groups");
  await page.click("thead >> text=Lag");
  await page.locator("th[aria-sort=descending]", { hasText: "Lag" }).waitFor();
  await clickableInEveryWindow(page, "footer >> text=Log in");
  done("on a phone, every cell is on the screen with the name of its column, and lists sort");
}

async function logIn(page) {
  await page.fill("#user", "ada");
  await page.fill("#password", "secret");
  await Promise.all([page.waitForEvent("load"), page.keyboard.press("Enter")]);
}

async function sendAfterTheSession(page, name) {
  await page.goto(site + "/new-topic");
  await page.context().clearCookies();
  await submit(page, "", { "#name": name, "#settings": "segment.ms=1 day\nsegment.bytes=2 gb" }, "Create", /Nothing was changed. Log in first/);
  await logIn(page);
  assert.equal(page.url(), site + "/new-topic");
  assert.equal(await page.inputValue("#settings"), "segment.ms=1 day\nsegment.bytes=2 gb");
  await submit(page, "", {}, "Create", new RegExp(`was created.*${name}`, "s"));
}

async function overHTTPS(open) {
  for (const javaScriptEnabled of [true, false]) {
    const page = await open({ ignoreHTTPSErrors: true, javaScriptEnabled }); // the certificate is from the test's CA
    const section = site + "/docs/console.md#logging-in";
    await page.goto(section);
    await logIn(page);
    assert.equal(page.url(), section);
    assert.deepEqual((await page.context().cookies()).map((c) => c.secure), [true]);
    await sendAfterTheSession(page, "scripts-" + javaScriptEnabled);
    await clickableInEveryWindow(page, "footer >> text=ada");
    await clickableInEveryWindow(page, "text=Log out");
    await page.click("text=Log out");
    await page.goto(site + "/topics");
    assert.equal(await page.innerText("h1"), "Log in");
    assert.deepEqual(page.faults, []);
  }
  done("with and without JavaScript: the login keeps a section of the manual, and a form that was sent too late");
}

async function sortAndChooseZone(open) {
  const page = await open({ timezoneId: "Asia/Kolkata" });
  await page.goto(site + "/groups");
  await page.click("thead >> text=Lag");
  await page.locator("th[aria-sort=descending]", { hasText: "Lag" }).waitFor();

  await page.goto(site + "/topics/orders");
  await page.check("#local-time");
  await page.reload();
  const shown = page.locator("time").nth(3);
  const [local, exact] = [await shown.innerText(), await shown.getAttribute("datetime")];
  assert.equal(Date.parse(local.replace(" ", "T") + "+05:30"), Date.parse(exact));
  await page.selectOption("#order", "oldest");
  await page.fill("#at", local);
  await Promise.all([page.waitForEvent("load"), page.keyboard.press("Enter")]);
  await page.locator("a[data-record]").first().click();
  await page.locator("tr.open", { hasText: local + " local" }).waitFor();
  assert.deepEqual(page.faults, []);
  done("a list sorts, and times are shown and typed in the browser's zone");
}

// operate needs four brokers, and their bucket in a directory.
async function operate(open, bucket) {
  const page = await open();
  await submit(page, "/new-topic", { "#name": "orders", "#partitions": "8" }, "Create", /was created/);
  await submit(page, "/brokers", {}, "Pause", /balancer is paused/);
  await submit(page, "/brokers/4/", {}, "Start maintenance", /from normal to maintenance/);
  await page.click("text=Drain…");
  await page.locator("text=Nothing moves until you resume").waitFor();
  await lookAt(open, ["/", "/brokers", "/brokers/4/", "/brokers/4/drain"]);
  await submit(page, "", {}, "Start the drain", /drain was started/);
  const watching = await open();
  await watching.goto(site + "/brokers#balancer"); // A browser's own refresh would only scroll.
  await watching.locator("text=Broker 4 is being drained").waitFor();
  await page.goto(site + "/brokers");
  await reach(page, 'main button:text-is("Resume")');
  for (let reloads = 0; reloads < 2; reloads++) await watching.waitForEvent("load");
  assert.equal(await page.evaluate(() => document.activeElement.textContent), "Resume", "a reload took the keyboard's focus");
  await submit(page, "/brokers", {}, "Resume", /no longer paused/);
  await watching.locator("text=The drain of broker 4 has finished").waitFor({ timeout: 120_000 });
  assert.equal(watching.url(), site + "/brokers#balancer");
  await page.goto(site + "/brokers/4/");
  await reloadUntil(page, /Replicas\s+0\s/i);
  await submit(page, "", {}, "End the drain", /from drain to normal/);
  await submit(page, "/new-topic", { "#name": "everywhere", "#replicas": "4" }, "Create", /was created/);
  await page.goto(site + "/brokers/4/drain");
  await reloadUntil(page, /cannot be drained.*everywhere-0/s);
  done("by keyboard: pause, maintenance and a drain");

  await page.goto(site + "/");
  await reloadUntil(page, /All is well/);
  fs.renameSync(bucket, bucket + ".away");
  await page.reload();
  assert.match(await page.innerText("main"), /Brokers 1, 2, 3, 4 cannot read the bucket/);
  assert.doesNotMatch(await page.innerText("main"), /All is well/);
  await page.setViewportSize(phone);
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), "wider than a phone");
  await lookAt(open, ["/"]);
  fs.renameSync(bucket + ".away", bucket);
  assert.deepEqual(page.faults, []);
  done("the overview tells of a missing bucket");
}

async function reloadUntil(page, expected) {
  for (const until = Date.now() + 120_000; !expected.test(await page.innerText("main")); await page.reload()) {
    assert.ok(Date.now() < until, `no ${expected} in ${await page.innerText("main")}`);
    await page.waitForTimeout(1000);
  }
}

// contrast returns the texts of a page whose colour is too near to what lies behind.
function contrast() {
  const canvas = document.createElement("canvas").getContext("2d", { willReadFrequently: true });
  const rgb = (colour) => {
    canvas.clearRect(0, 0, 1, 1);
    canvas.fillStyle = colour;
    canvas.fillRect(0, 0, 1, 1);
    const [r, g, b, a] = canvas.getImageData(0, 0, 1, 1).data;
    return { c: [r, g, b], a: a / 255 };
  };
  const light = (c) => {
    const [r, g, b] = c.map((v) => ((v /= 255) <= 0.04045 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4));
    return 0.2126 * r + 0.7152 * g + 0.0722 * b;
  };
  const behind = (e) => {
    const layers = [];
    for (; e; e = e.parentElement) {
      layers.push(rgb(getComputedStyle(e).backgroundColor));
      if (layers.at(-1).a === 1) break;
    }
    return layers.reverse().reduce((under, { c, a }) => c.map((v, i) => v * a + under[i] * (1 - a)), [255, 255, 255]);
  };
  const poor = [];
  for (const e of document.querySelectorAll("body *")) {
    const own = [...e.childNodes].some((n) => n.nodeType === Node.TEXT_NODE && n.textContent.trim());
    if (!own || !e.checkVisibility() || e.closest(":disabled, .unseen, option")) continue;
    const [a, b] = [light(rgb(getComputedStyle(e).color).c), light(behind(e))].sort((x, y) => y - x);
    const ratio = (a + 0.05) / (b + 0.05);
    if (ratio < 4.5) poor.push(`${ratio.toFixed(2)} ${e.tagName} ${e.textContent.trim().slice(0, 40)}`);
  }
  return poor;
}

// lookAt opens pages in both schemes: no error, no attack, good contrast, a heading.
async function lookAt(open, pages) {
  for (const colorScheme of ["light", "dark"]) {
    const page = await open({ colorScheme });
    for (const at of pages) {
      const answer = await page.goto(site + at);
      assert.equal(answer.status(), 200, at);
      assert.ok((await page.locator("h1").count()) === 1, `${at}: one heading`);
      assert.deepEqual(await page.evaluate(contrast), [], `${at}, ${colorScheme}: contrast`);
      const unnamed = () => [...document.querySelectorAll("input, select, textarea")].filter((e) => e.labels?.length === 0).map((e) => e.name);
      assert.deepEqual(await page.evaluate(unnamed), [], `${at}: fields without a label`);
      assert.equal(await page.evaluate(() => window.attacked), undefined, `${at}: a script of a user ran`);
      assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${at}: wider than the window`);
    }
    assert.deepEqual(page.faults, [], colorScheme);
    done(`${pages.length} pages, ${colorScheme}`);
  }
}

// following looks at a cluster that has a link, until its page has the expected text.
async function following(open, expected) {
  const page = await open({ viewport: { width: 1200, height: 1100 } });
  await page.goto(site + "/");
  await page.click("nav[aria-label=Pages] >> text=Following");
  await reloadUntil(page, expected);
  const switched = /Switched/.test(await page.innerText("main"));
  if (shots && !switched) await page.screenshot({ path: path.join(shots, "following-light.png") });
  await page.setViewportSize(phone);
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), "wider than a phone");
  await page.click("section[aria-labelledby=topics] >> text=orders");
  await page.locator("nav.tabs").waitFor();
  assert.equal(/This is a mirror topic/.test(await page.innerText("main")), !switched, "what the topic's page says");
  await lookAt(open, ["/following", "/topics/orders"]);
}

async function pictures(open) {
  const small = await open({ viewport: phone });
  await small.goto(site + "/topics/orders");
  await small.screenshot({ path: path.join(shots, "phone-light.png") });
  // Only the pictures that the manual shows.
  for (const [name, colorScheme, at] of [["records", "light", "/topics/orders"], ["live", "dark", "/live"], ["topics", "light", "/topics"],
    ["write", "light", "/topics/invoices/write"], ["schema", "dark", "/schema?subject=invoices-value&since=1"], ["access", "light", "/access"]]) {
    const camera = await open({ colorScheme, viewport: { width: 1200, height: name === "records" ? 820 : 640 } });
    await camera.goto(site + at);
    if (name === "records") {
      await camera.locator("a[data-record]").nth(2).click();
      await camera.locator("tr.open pre").last().waitFor();
    }
    if (name === "live") await camera.locator("#pause:visible").waitFor();
    await camera.mouse.move(0, 0);
    await camera.screenshot({ path: path.join(shots, `${name}-${colorScheme}.png`) });
  }
  console.log("ok: pictures in", shots);
}

async function behindProxy(open) {
  const page = await open();
  const strays = [];
  page.context().on("request", (r) => r.url().startsWith(site) || strays.push(r.url()));
  const checkLinks = async (p) => {
    const links = await p.$$eval("a[href], form, [formaction]", (all) =>
      all.map((e) => (e instanceof SVGAElement ? new URL(e.href.baseVal, e.baseURI).href : e.href || e.formAction || e.action)));
    assert.deepEqual(links.filter((url) => !url.startsWith(site + "/")), [], p.url());
  };
  await page.goto(site + "/topics/orders");
  await logIn(page);
  assert.equal(page.url(), site + "/topics/orders", await page.innerText("body"));
  await page.locator("a[data-record]").first().click();
  await page.locator("tr.open pre").last().waitFor();
  await checkLinks(page);
  const [download] = await Promise.all([page.waitForEvent("download"), page.click("a[href*='/download']")]);
  assert.match(fs.readFileSync(await download.path(), "utf8"), /"topic":"orders"/);
  done("the login leads back to the page, a record opens, and records are downloaded");

  for (const at of ["", "/brokers/1", ...pages.filter((at) => !/invoices|refunds/.test(at))]) {
    assert.equal((await page.goto(site + at)).status(), 200, at);
    await checkLinks(page);
  }
  done("links, forms and redirects stay below the prefix");

  const live = await page.context().newPage();
  await live.goto(site + "/live");
  await live.locator("#pause:visible").waitFor();
  await submit(page, "/topics/orders/write", { "#value": '<a href="/ui/4711">' }, "Write", /<a href="\/ui\/4711">/);
  await live.locator("tr", { hasText: '<a href="/ui/4711">' }).first().waitFor();
  await checkLinks(live);
  done("a written record appears unchanged in the live list");

  await sendAfterTheSession(page, "behind-proxy");
  await checkLinks(page);
  await clickableInEveryWindow(page, "text=Log out");
  await page.click("text=Log out");
  await page.waitForURL(site + "/login");
  assert.deepEqual(await page.context().cookies(), []);
  assert.deepEqual(strays, []);
  // Without HTTPS, the browser reports that it ignores this header.
  assert.deepEqual(page.faults.filter((text) => !text.includes("Cross-Origin-Opener-Policy")), []);
}

async function signOn(open) {
  const page = await open({ ignoreHTTPSErrors: true }); // the proxy's certificate is from the test's CA
  await page.goto(site + "/topics");
  const provider = page.url();
  await page.fill("#visitor", "alice");
  await page.keyboard.press("Enter");
  await page.waitForURL(site + "/topics");
  assert.equal(await page.innerText("footer strong"), "alice");
  if (process.env.SIGN_ON === "outsider") {
    assert.doesNotMatch(await page.innerText("main"), /wages/);
    assert.equal(await page.locator('a[href*="/topics/orders"]').count(), 0);
    return done("outside of the group, alice sees no topic");
  }
  assert.match(await page.innerText("main"), /orders/);
  assert.doesNotMatch(await page.innerText("body"), /wages|Log in|Log out/);
  done("the provider's login leads to the topics that alice may see");

  const live = await page.context().newPage();
  await live.goto(site + "/live");
  await live.locator("#pause:visible").waitFor();
  await submit(page, "/topics/orders/write", { "#value": '"one coffee"' }, "Write", /one coffee/);
  await live.locator("tr", { hasText: "one coffee" }).first().waitFor();
  done("a form and the live list work with the token");

  await live.route(/\/live\/events/, (route) => route.fulfill({ status: 401 }));
  await live.reload();
  await live.locator("#live-state", { hasText: "Reload the page" }).waitFor();
  done("the live list asks for a reload when the proxy rejects its stream");

  // Another port of the proxy's host is another origin, whose forms still get the proxy's cookie, and so the token.
  const write = site + "/topics/orders/write";
  const elsewhere = `https://localhost:${new URL(provider).port}/`;
  const body = `<form method="post" action="${write}"><button name="value" value="tea">Send</button></form>`;
  await page.route(elsewhere, (route) => route.fulfill({ contentType: "text/html", body }));
  await page.goto(elsewhere);
  const [response] = await Promise.all([page.waitForResponse(write), page.click("button")]);
  assert.equal(response.status(), 403);
  assert.match(await response.text(), /cross-origin request/);
  done("the console rejects a form of another origin");
}

async function main() {
  const browser = await chromium.launch({
    executablePath: process.env.CHROMIUM,
    args: ["--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync",
      "--no-proxy-server", "--host-resolver-rules=MAP proxy.test 127.0.0.1"],
  });
  const open = async (options) => {
    const page = await (await browser.newContext({ viewport: { width: 1280, height: 800 }, ...options })).newPage();
    page.faults = [];
    // A form that is refused comes back with the status 409, or with 401 if the session has ended.
    page.on("console", (m) => m.type() === "error" && !/status of 40[19]/.test(m.text()) && page.faults.push(m.text()));
    page.on("pageerror", (e) => page.faults.push(e.message));
    page.on("dialog", (d) => {
      if (d.type() === "confirm") return page.declining ? d.dismiss() : d.accept();
      page.faults.push("dialog: " + d.message());
      d.dismiss();
    });
    return page;
  };
  try {
    if (process.env.FOLLOWING) return await following(open, new RegExp(process.env.FOLLOWING, "s"));
    if (process.env.PROXIED) return await behindProxy(open);
    if (process.env.SIGN_ON) return await signOn(open);
    if (process.env.FORMS) return await useForms(open);
    if (process.env.SECURED) return await overHTTPS(open);
    if (process.env.BUCKET) return await operate(open, process.env.BUCKET);
    const page = await open({ permissions: ["clipboard-read", "clipboard-write"] });
    await useSchemas(page);
    await addAccess(page, shots ? "billing" : attack);
    done("by keyboard: schemas, a record by its schema, a user, an entry and a quota");
    if (shots) return await pictures(open);

    for (const until = Date.now() + 120_000; !(await page.locator("svg.chart").count()); await page.waitForTimeout(1000)) {
      assert.ok(Date.now() < until, "no curve after two minutes");
      await page.goto(site + "/topics");
    }
    done("topics get curves");

    await page.goto(site + "/");
    await reloadUntil(page, /Group billing has no members/);
    await page.click("summary:has-text('Group billing has no members')");
    assert.match(await page.innerText("main"), /gregor group delete billing/);
    await page.click("details[open] >> text=Application billing");
    await page.click("svg.flow a.topic");
    await page.click("svg.flow a:has-text('shop')");
    await page.waitForURL(/client\?name=shop/);
    await page.goto(site + "/");
    await reloadUntil(page, /The transaction of .* blocks read_committed consumers/);
    await page.goto(site + "/groups");
    await page.locator("main a", { hasText: "onerror" }).first().click();
    assert.match(await page.innerText("section[aria-labelledby=history]"), /left\s.*onerror.*rebalanced.*1 member after.*joined/s);
    assert.equal(await page.evaluate(() => window.attacked), undefined);
    done("the overview lists findings, and a group shows its history");

    await sortAndChooseZone(open);
    await lookAt(open, pages);

    await page.goto(site + "/topics/orders");
    await page.keyboard.press("/");
    await page.keyboard.type("A-7");
    await page.keyboard.press("Enter");
    await page.waitForURL(/q=A-7/);
    const lines = page.locator("table.messages tbody tr:not(.open)");
    for (const text of await lines.allInnerTexts()) assert.match(text, /A-7/);
    await page.selectOption("#in", "json");
    await page.fill("#q", "$.order.id > 1041 && $.order.id < 1043");
    await page.click("form[role=search] button");
    await page.waitForURL(/in=json/);
    assert.equal(await lines.count(), 1);
    done("search by value, by keyboard, and by JSON");

    await lines.first().locator("a").focus();
    await page.keyboard.press("Enter");
    await page.locator("tr.open pre").last().waitFor();
    assert.match(await page.locator("tr.open").innerText(), /"customer": /);
    done("a record opens in its place");

    await reach(page, "a[data-copy]");
    await page.keyboard.press("Enter");
    await page.locator("text=Link copied").waitFor();
    assert.match(await page.evaluate(() => navigator.clipboard.readText()), /^http:.*\/ui\/topics\/orders\/records\/\d\/\d+$/);
    await reach(page, "text=Download all matches");
    const [download] = await Promise.all([page.waitForEvent("download"), page.keyboard.press("Enter")]);
    assert.match(JSON.parse(fs.readFileSync(await download.path(), "utf8")).value, /"id":1042/);
    done("a link is copied, and the matches are downloaded");

    await page.goto(site + "/group?id=billing");
    await page.click("text=Set offsets");
    await page.selectOption("#to", "start");
    await page.click("text=Show what changes");
    await page.click("button.main:has-text('offset')");
    await page.waitForURL(/done=reset/);
    for (const row of await page.locator("section[aria-labelledby=offsets] tbody tr").all()) {
      assert.equal((await row.locator("td").nth(1).innerText()).trim(), "0", "the offset after the reset");
    }
    await resetOnePartition(page);
    done("a group's offsets are reset, also in chosen partitions");
    await takeFinalSteps(page);
    done("final steps ask first, and settings take units");

    // What one page writes, another one shows at once.
    const live = await open();
    await live.goto(site + "/live");
    await live.locator("#pause:visible").waitFor();
    await page.goto(site + "/topics/orders/write");
    const accepted = await page.$eval("#key", ({ form }) => [1, 2].map(() => form.dispatchEvent(new Event("submit", { bubbles: true, cancelable: true }))));
    assert.deepEqual(accepted, [true, false], "a form is sent once until it is edited");
    await page.fill("#key", "ada");
    await page.fill("#value", '{"order":{"id":4711}}');
    await page.fill("#headers", "source=console");
    await page.click("button:has-text('Write')");
    await page.waitForURL(/done=written/);
    await live.locator("tr", { hasText: "4711" }).first().waitFor();
    await live.click("#pause");
    assert.match(await live.innerText("#live-state"), /Paused/);
    done("the live list shows what is written, and pauses");

    const plain = await open({ javaScriptEnabled: false });
    await plain.goto(site + "/live");
    assert.match(await plain.innerText("table"), /4711/);
    await plain.goto(site + "/topics/orders");
    await plain.click("a[rel=next]");
    assert.ok((await plain.locator("table.messages tbody tr").count()) > 10);
    done("the pages can be read without JavaScript");

    const narrow = await open({ viewport: phone });
    for (const at of pages) {
      await narrow.goto(site + at);
      assert.ok(await narrow.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${at}: wider than a phone`);
      assert.deepEqual(await narrow.evaluate(hardToRead), [], `${at}: cells on a phone`);
      if (at === "/topics/orders" || at === "/live") {
        const value = await narrow.locator("td.clip.wide").first().boundingBox();
        assert.ok(value.width > 300 && value.x + value.width <= phone.width, `${at}: the value is not visible on a phone`);
      }
    }
    done("the pages fit on a phone");

    await submit(page, "/transactions", {}, "Abort", /is being ended/);
    await submit(page, "/access", {}, "Remove", /ACL was removed/);
    await submit(page, "", {}, "Remove", /would be removed for all SCRAM mechanisms/);
    await submit(page, "", {}, "Remove the user", /password was removed/);
    done("by keyboard: a transaction is aborted, an entry and a user are removed");
    for (const p of [page, live, plain, narrow]) assert.deepEqual(p.faults, []);
  } finally {
    await browser.close();
  }
}

main().catch((err) => {
  console.error(err);
  process.exitCode = 1;
});
