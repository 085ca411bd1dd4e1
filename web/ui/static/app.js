// Refreshes the page in place and drives the action dialogs. The server renders all markup.

const refreshInterval = 3000;
const refreshTimeout = 10000;
const typingDelay = 400;
const noticeLife = 30000;
const keyName = "ichor-request-key";

/**
 * Returns the element that a selector must match.
 * @template {Element} T
 * @param {ParentNode} root
 * @param {string} selector
 * @param {new () => T} type
 * @returns {T}
 */
function must(root, selector, type) {
  const element = root.querySelector(selector);
  if (!(element instanceof type)) throw new Error(`missing element ${selector}`);
  return element;
}

const page = must(document, "#page", HTMLElement);
const dialog = must(document, "#dialog", HTMLDialogElement);
const notices = must(document, "#notices", HTMLElement);
const offline = must(document, "#offline", HTMLElement);

// `ichor ui` passes the key for write requests in the fragment of the login redirect. Unlike a
// cookie, localStorage is not shared with other ports on this host.
if (location.hash.startsWith("#key=")) {
  localStorage.setItem(keyName, location.hash.slice("#key=".length));
  history.replaceState(null, "", location.pathname + location.search);
}

/**
 * Fetches a document, whatever its status. A body makes the request a POST.
 * @param {string} url
 * @param {{body?: URLSearchParams, signal?: AbortSignal}} options
 * @returns {Promise<{status: number, content: Document}>}
 */
async function load(url, options = {}) {
  const response = await request(url, options);
  return { status: response.status, content: await parse(response) };
}

/**
 * @param {string} url
 * @param {{body?: URLSearchParams, signal?: AbortSignal}} options
 */
function request(url, { body, signal }) {
  const write = body && { method: "POST", body, headers: { "X-Ichor-Key": localStorage.getItem(keyName) ?? "" } };
  // The document's base URL may contain a password, which fetch refuses.
  return fetch(new URL(url, location.origin), { signal, ...write });
}

/** @param {Response} response */
async function parse(response) {
  return new DOMParser().parseFromString(await response.text(), "text/html");
}

// Live updates

/** @param {Node} node */
function keyOf(node) {
  return node instanceof Element ? node.id || node.getAttribute("data-key") || "" : "";
}

/**
 * Makes node equal to next. It keeps the nodes that both have, and with them focus, selection,
 * typed text and open menus.
 * @param {Node} node
 * @param {Node} next
 */
function morph(node, next) {
  if (node.isEqualNode(next)) return;
  if (!(node instanceof Element && next instanceof Element)) {
    node.nodeValue = next.nodeValue;
    return;
  }
  for (const name of new Set([...node.getAttributeNames(), ...next.getAttributeNames()])) {
    const value = next.getAttribute(name);
    if (name === "open" || value === node.getAttribute(name)) continue;
    if (value === null) node.removeAttribute(name);
    else node.setAttribute(name, value);
  }
  const remaining = [...node.childNodes];
  for (const child of [...next.childNodes]) {
    const key = keyOf(child);
    const index = (key ? remaining : remaining.slice(0, 1)).findIndex((old) => old.nodeName === child.nodeName && keyOf(old) === key);
    if (index < 0) {
      node.insertBefore(child, remaining[0] ?? null);
      continue;
    }
    for (const skipped of remaining.splice(0, index)) skipped.remove();
    morph(/** @type {Node} */ (remaining.shift()), child);
  }
  for (const old of remaining) old.remove();
}

let refreshTimer = 0;
let refreshCount = 0;

async function refresh() {
  clearTimeout(refreshTimer);
  const mine = ++refreshCount;
  const result = await load(location.pathname + location.search, { signal: AbortSignal.timeout(refreshTimeout) }).catch(() => null);
  if (mine !== refreshCount) return;
  const next = result && (result.status === 200 || result.status === 404) && result.content.getElementById("page");
  if (next) {
    document.title = result.content.title;
    morph(page, next);
  } else {
    const cause = !result ? "Ichor is not responding." : result.status === 401 ? "You are no longer signed in; reload the page." : `Ichor responded with error ${result.status}.`;
    const text = `${cause} This page is stale: it shows data from ${page.dataset.rendered}.`;
    if (offline.textContent !== text) offline.textContent = text;
  }
  offline.hidden = Boolean(next);
  scheduleRefresh();
}

function scheduleRefresh() {
  if ("live" in page.dataset && !document.hidden) refreshTimer = setTimeout(refresh, refreshInterval);
}

document.addEventListener("visibilitychange", () => {
  if ("live" in page.dataset && !document.hidden) refresh();
});
scheduleRefresh();

/** @param {HTMLInputElement} input */
function applyFilter(input) {
  const query = new URLSearchParams(location.search);
  query.delete("page");
  if (input.value) query.set("q", input.value);
  else query.delete("q");
  history.replaceState(null, "", location.pathname + (query.size ? `?${query}` : ""));
  clearTimeout(refreshTimer);
  refreshTimer = setTimeout(refresh, typingDelay / 3);
}

// Dialogs

/**
 * Returns an element for a failure that the server did not describe.
 * @param {string} text
 */
function errorElement(text) {
  return Object.assign(document.createElement("div"), { className: "alert bad", textContent: text });
}

/** @param {HTMLFormElement} form */
function valuesOf(form) {
  return new URLSearchParams([...new FormData(form)].map(([name, value]) => [name, String(value)]));
}

/**
 * Shows a notice in place of the earlier ones, apart from downloads that are being prepared.
 * @param {HTMLElement} notice
 */
function showNotice(notice) {
  for (const old of notices.querySelectorAll(".notice:not(.busy)")) old.remove();
  notices.append(notice);
}

/**
 * Removes a notice after a while, unless the pointer is on it.
 * @param {HTMLElement} notice
 */
function expire(notice) {
  setTimeout(() => (notice.matches(":hover") ? expire(notice) : notice.remove()), noticeLife);
}

/**
 * Returns what a confirmation covers. It omits the file and the command, which quote the reason.
 * @param {Element} review
 */
function substance(review) {
  return [...review.querySelectorAll(":scope > :is(section, dl, .confirm)")].map((part) => part.textContent).join("\n");
}

/** @param {Element} review */
function confirmations(review) {
  return [...review.querySelectorAll("input")];
}

/** The form of one action, from its options to its submission. */
class ActionForm {
  /** @param {HTMLFormElement} form */
  constructor(form) {
    this.form = form;
    this.signing = "signing" in form.dataset;
    this.options = must(form, "#options", HTMLFieldSetElement);
    this.errors = must(form, "#errors", HTMLElement);
    this.planning = new AbortController();
    this.options.addEventListener("input", (event) => {
      const typing = event.target instanceof HTMLInputElement && event.target.type === "text";
      if (form.dataset.step === "review") this.plan(typing ? typingDelay : 0);
    });
    form.addEventListener("submit", (event) => {
      event.preventDefault();
      this.submit();
    });
    for (const button of form.querySelectorAll("button")) {
      const step = button.dataset.go;
      if (step) button.addEventListener("click", () => this.go(step));
    }
    form.querySelector(".choices :checked")?.scrollIntoView({ block: "nearest" });
    if (this.signing && form.dataset.step === "review") this.plan(0);
  }

  get review() {
    return must(this.form, "#review", HTMLElement);
  }

  /** @param {string} step */
  go(step) {
    this.form.dataset.step = step;
    must(this.form, "h2", HTMLElement).focus();
    if (step === "review") {
      this.plan(0);
    } else {
      this.discardPlan();
      this.errors.replaceChildren();
      this.setBusy("");
    }
  }

  /** Ensures that a plan for other options cannot be submitted. */
  discardPlan() {
    this.planning.abort();
    delete this.review.dataset.submit;
  }

  /** @param {"" | "plan" | "submit"} busy */
  setBusy(busy) {
    if (!this.signing) return;
    this.form.dataset.busy = busy;
    const ready = Boolean(this.review.dataset.submit);
    for (const control of this.form.querySelectorAll("fieldset, footer button")) control.toggleAttribute("disabled", busy === "submit");
    const submit = must(this.form, "#submit", HTMLButtonElement);
    submit.dataset.label ??= submit.textContent ?? "";
    submit.textContent = busy === "submit" ? "Signing…" : submit.dataset.label;
    submit.disabled = Boolean(busy) || !ready;
    must(this.form, "#retry", HTMLElement).hidden = Boolean(busy) || ready;
  }

  values() {
    return valuesOf(this.form);
  }

  /**
   * Requests the plan for the current options; on a read-only site, only the command.
   * @param {number} delay
   * @param {Element[]} errors to show meanwhile
   */
  async plan(delay, errors = []) {
    this.discardPlan();
    const { signal } = (this.planning = new AbortController());
    this.errors.replaceChildren(...errors);
    this.setBusy("plan");
    await new Promise((resolve) => setTimeout(resolve, delay));
    const url = this.form.getAttribute("action") ?? "";
    const planned = this.signing ? load(url, { body: this.values(), signal }) : load(`${url}?${this.values()}`, { signal });
    const result = await planned.catch(() => null);
    if (signal.aborted) return;
    const review = result?.content.getElementById("review");
    if (review) {
      this.replaceReview(review, errors.length > 0);
    } else {
      if (this.signing) this.review.replaceChildren();
      this.errors.replaceChildren(result?.content.querySelector("#error, #message") ?? errorElement("Ichor did not return a plan."));
    }
    this.setBusy("");
  }

  /**
   * Shows a new plan. The ticks and the typed name stay if it does the same as the old one.
   * @param {HTMLElement} review
   * @param {boolean} rejected whether the server has rejected the old plan, and has said so
   */
  replaceReview(review, rejected) {
    const old = this.review;
    const given = confirmations(old);
    const focused = given.findIndex((input) => input === document.activeElement);
    old.replaceWith(review);
    if (rejected) return;
    if (substance(old) === substance(review)) {
      confirmations(review).forEach((input, n) => {
        Object.assign(input, { checked: given[n]?.checked, value: given[n]?.value });
        if (n === focused) input.focus();
      });
    } else if (given.some((input) => (input.type === "checkbox" ? input.checked : input.value))) {
      this.errors.replaceChildren(Object.assign(errorElement("The plan has changed, so confirm it again."), { className: "alert warn" }));
    }
  }

  async submit() {
    const url = this.review.dataset.submit;
    if (!url || this.form.dataset.busy) return;
    const body = this.values();
    this.errors.replaceChildren();
    this.setBusy("submit");
    const result = await load(url, { body }).catch(() => null);
    const notice = result?.content.getElementById("notice");
    if (notice && page.contains(this.form)) {
      location.assign(must(notice, "a", HTMLAnchorElement).getAttribute("href") ?? "/");
    } else if (notice) {
      notice.removeAttribute("id");
      showNotice(notice);
      expire(notice);
      if (dialog.contains(this.form)) dialog.close();
      must(notice, "a", HTMLElement).focus({ preventScroll: true });
      refresh();
    } else {
      this.fail(result?.content.getElementById("error") ??
        errorElement("Ichor did not confirm the submission. It is safe to try again: a plan is submitted at most once."));
    }
  }

  /** @param {HTMLElement} error */
  fail(error) {
    this.setBusy("");
    if (!this.form.isConnected) showDialog(this.form); // The user closed it while waiting.
    if ("stale" in error.dataset) {
      this.plan(0, [error]);
      must(this.form, ".body", HTMLElement).scrollTop = 0;
      return;
    }
    this.errors.replaceChildren(error);
    const unfinished = this.form.querySelector(".confirm [type=checkbox]:not(:checked), #confirm");
    this.form.querySelector(".confirm")?.scrollIntoView({ block: "nearest" });
    unfinished?.scrollIntoView({ block: "center" }); // On a phone, the error can leave less room than .confirm needs.
    (unfinished instanceof HTMLElement ? unfinished : must(this.form, "#submit", HTMLElement)).focus();
  }
}

/** @type {ActionForm | undefined} */
let current;

/** @param {Element} content */
function showDialog(content) {
  dialog.replaceChildren(content);
  if (!dialog.open) dialog.showModal();
}

/** @param {HTMLAnchorElement} link */
async function openDialog(link) {
  const menu = link.closest("details");
  if (menu) closeMenu(menu, true);
  const result = await load(link.pathname + link.search).catch(() => null);
  if (dialog.open) return;
  const content = result?.content.querySelector("#action, #message") ?? errorElement("Ichor is not responding. Press Escape to close this.");
  showDialog(content);
  if (content instanceof HTMLFormElement) current = new ActionForm(content);
}

dialog.addEventListener("cancel", (event) => {
  if (current?.form.dataset.busy === "submit") event.preventDefault();
});
dialog.addEventListener("close", () => {
  if (dialog.open) return;
  current?.planning.abort();
  dialog.replaceChildren();
});

// A phone's keyboard or a rotation can move the field that an error asks for out of view.
window.addEventListener("resize", () => {
  if (document.activeElement?.closest(".confirm")) document.activeElement.scrollIntoView({ block: "center" });
});

const inline = page.querySelector("#action");
if (inline instanceof HTMLFormElement) current = new ActionForm(inline);

// A machine's services, logs and config, and downloads

const inspection = page.querySelector("#inspection");
const logForm = page.querySelector("#log-form");
let inspecting = new AbortController();

/** @param {Element} target */
async function inspect(target) {
  inspecting.abort();
  const { signal } = (inspecting = new AbortController());
  target.setAttribute("aria-busy", "true");
  const result = await load(location.pathname, { body: new URLSearchParams(location.search), signal }).catch(() => null);
  if (signal.aborted) return;
  target.replaceChildren(result?.content.querySelector("#report, #error") ?? errorElement("Ichor is not responding."));
  target.removeAttribute("aria-busy");
  for (const log of target.querySelectorAll(".log")) log.scrollTop = log.scrollHeight;
  const select = logForm?.querySelector("[name=log]");
  if (!(select instanceof HTMLSelectElement)) return;
  for (const { textContent: name } of target.querySelectorAll("datalist option")) {
    if (name && ![...select.options].some((option) => option.value === name)) select.add(new Option(name));
  }
}

if (inspection) inspect(inspection);
if (inspection && logForm instanceof HTMLFormElement) {
  for (const type of ["change", "submit"]) {
    logForm.addEventListener(type, (event) => {
      event.preventDefault();
      history.replaceState(null, "", `${location.pathname}?${valuesOf(logForm)}`);
      inspect(inspection);
    });
  }
}

/** The URLs being downloaded. A live update would reset a disabled button. */
const downloading = new Set();

/** @param {string} url */
async function download(url) {
  if (downloading.has(url)) return;
  downloading.add(url);
  const text = Object.assign(document.createElement("div"), { textContent: "Preparing the download…" });
  const notice = Object.assign(document.createElement("div"), { className: "notice busy" });
  notice.append(text);
  showNotice(notice);
  try {
    const response = await request(url, { body: new URLSearchParams() });
    const name = response.ok && /filename="(.+)"/.exec(response.headers.get("Content-Disposition") ?? "")?.[1];
    if (name) {
      const link = Object.assign(document.createElement("a"), { href: URL.createObjectURL(await response.blob()), download: name });
      link.click();
      setTimeout(() => URL.revokeObjectURL(link.href), 60000);
      text.textContent = `Downloaded ${name}. ${decodeURIComponent(response.headers.get("X-Ichor-Note") ?? "")}`;
    } else {
      text.replaceChildren(...((await parse(response)).getElementById("error")?.children ?? [`Ichor responded with error ${response.status}.`]));
    }
    notice.className = name ? "notice ok" : "notice bad";
  } catch {
    text.textContent = "The download failed, because Ichor is not responding.";
    notice.className = "notice bad";
  }
  downloading.delete(url);
  const dismiss = Object.assign(document.createElement("button"), { className: "close", textContent: "×", ariaLabel: "Dismiss" });
  dismiss.dataset.dismiss = "";
  notice.append(dismiss);
}

// Menus, copy buttons and keys

/**
 * @param {HTMLDetailsElement} menu
 * @param {boolean} focus
 */
function closeMenu(menu, focus) {
  menu.open = false;
  if (focus) must(menu, "summary", HTMLElement).focus();
}

/** @param {HTMLElement} button */
async function copy(button) {
  const label = must(button, "span", HTMLElement);
  try {
    await navigator.clipboard.writeText(button.dataset.copy ?? "");
    label.textContent = "Copied";
  } catch {
    // Pages served over plain HTTP to another host have no clipboard API.
    getSelection()?.selectAllChildren(must(button.parentElement ?? button, "code", HTMLElement));
    label.textContent = document.execCommand("copy") ? "Copied" : "Selected";
  }
  setTimeout(() => (label.textContent = "Copy"), 2000);
}

document.addEventListener("click", (event) => {
  if (!(event.target instanceof Element)) return;
  const menu = document.querySelector("details.menu[open]");
  if (menu instanceof HTMLDetailsElement && !menu.contains(event.target)) closeMenu(menu, false);
  const control = event.target.closest("[data-dialog], [data-close], [data-copy], [data-dismiss], [data-download]");
  if (!(control instanceof HTMLElement) || event.ctrlKey || event.metaKey || event.shiftKey) return;
  if (control instanceof HTMLAnchorElement && "dialog" in control.dataset) {
    event.preventDefault();
    openDialog(control);
  } else if ("close" in control.dataset && dialog.contains(control)) {
    event.preventDefault();
    dialog.close();
  } else if ("copy" in control.dataset) {
    copy(control);
  } else if (control.dataset.download) {
    download(control.dataset.download);
  } else if ("dismiss" in control.dataset) {
    control.parentElement?.remove();
  }
});

document.addEventListener("input", (event) => {
  if (event.target instanceof HTMLInputElement && event.target.closest(".filter")) applyFilter(event.target);
});

document.addEventListener("keydown", (event) => {
  if (!(event.target instanceof Element) || dialog.open || event.ctrlKey || event.metaKey || event.altKey) return;
  const menu = event.target.closest("details.menu");
  const filter = document.querySelector(".filter input");
  if (menu instanceof HTMLDetailsElement && event.key === "Escape") {
    closeMenu(menu, true);
  } else if (menu instanceof HTMLDetailsElement && (event.key === "ArrowDown" || event.key === "ArrowUp")) {
    event.preventDefault();
    menu.open = true;
    const items = [...menu.querySelectorAll("a")];
    const index = items.findIndex((item) => item === document.activeElement);
    items.at(event.key === "ArrowDown" ? (index + 1) % items.length : Math.max(index, 0) - 1)?.focus();
  } else if (event.key === "/" && filter instanceof HTMLInputElement && !event.target.matches("input")) {
    event.preventDefault();
    filter.focus();
    filter.select();
  }
});
