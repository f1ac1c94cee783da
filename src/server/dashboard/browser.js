/*
 * Progressive enhancement for the server-rendered dashboard: local times, live updates, row selection, Copy buttons and
 * the search shortcut. Every screen also works without this script.
 */

const all = (selector, root = document) => [...root.querySelectorAll(selector)];

const MINUTE = { hour: '2-digit', minute: '2-digit', hourCycle: 'h23' };
const SECOND = { ...MINUTE, second: '2-digit' };
const DAY = { ...SECOND, month: 'short', day: 'numeric' };
const [asMinute, asSecond, asDay, asYear] = [MINUTE, SECOND, DAY, { ...DAY, year: 'numeric' }].map(
  (options) => new Intl.DateTimeFormat('en', options).format,
);

function enhance(root) {
  const now = new Date();
  for (const time of all('time', root)) {
    const at = new Date(time.dateTime);
    const asDate = at.getFullYear() === now.getFullYear() ? asDay : asYear;
    time.title = time.dateTime;
    time.textContent = at.toDateString() === now.toDateString() ? asSecond(at) : asDate(at);
  }
  for (const label of all('[data-clock]', root))
    label.textContent = asMinute(new Date(label.dataset.clock));
  for (const control of all('[data-scripted]', root)) control.hidden = false;
  showSelection(root);
}

// Row selection

const ROW_BOX = 'input[form=selection]';
const ALL_BOX = '#selection [name=all]';

function showSelection(root) {
  const boxes = all(ROW_BOX, root);
  const count = boxes.filter((box) => box.checked).length;
  const text = root.querySelector(ALL_BOX)?.checked ? 'All pages selected' : `${count} selected`;
  for (const label of all('[data-selected]', root)) label.textContent = count > 0 ? text : '';
  for (const button of all('#selection button', root)) button.disabled = count === 0;
}

document.addEventListener('change', ({ target }) => {
  if (!target.matches(`${ROW_BOX}, ${ALL_BOX}`)) return;
  if (!target.matches(ROW_BOX)) for (const box of all(ROW_BOX)) box.checked = target.checked;
  if (!target.checked) document.querySelector(ALL_BOX).checked = false;
  showSelection(document);
  showHold();
});

// The browser's Back button restores checkboxes without firing a change event.
window.addEventListener('pageshow', () => showSelection(document));

// Live updates

const TIMEOUT_MS = 60_000;
let isPaused = false;

/**
 * Returns whether live updates are on hold: the user has paused them, or has selected text or rows that must not move.
 */
const isHeld = () =>
  isPaused || !getSelection().isCollapsed || all(`${ROW_BOX}:checked`).length > 0;

function showLive(label, tone) {
  const button = document.getElementById('live');
  if (!button) return;
  button.querySelector('[data-label]').textContent = label;
  button.querySelector('.dot').className = `dot ${tone}`;
}

const showHold = () => (isHeld() ? showLive('Updates paused', 'paused') : showLive('Live', 'done'));

/** A morphdom hook that keeps a live update from resetting `#notice`, form input and expanded `<details>` elements. */
function mayUpdate(current, fresh) {
  if (current.matches('details')) fresh.open = current.open;
  return !current.matches('#notice, .field, .check input');
}

async function update() {
  const response = await fetch(location.href, {
    // The value tells the server at which address users open it.
    headers: { 'x-live-update': location.origin + location.pathname },
    signal: AbortSignal.timeout(TIMEOUT_MS),
  });
  // A redirect usually means that the session has expired, so reload to show the login screen.
  if (response.redirected) return location.reload();
  if (!response.ok) throw new Error(`HTTP ${response.status}`);
  const page = new DOMParser().parseFromString(await response.text(), 'text/html');
  if (isHeld()) return;
  enhance(page);
  const focused = document.activeElement;
  morphdom(document.body, page.body, {
    getNodeKey: (node) => node.getAttribute?.('data-key') ?? node.getAttribute?.('id'),
    onBeforeElUpdated: mayUpdate,
  });
  // Restore the focus, which an element loses when morphdom moves its row.
  if (focused !== document.activeElement) focused?.focus({ preventScroll: true });
}

async function keepUpdating() {
  while (document.body.dataset.refresh) {
    await new Promise((resolve) => setTimeout(resolve, Number(document.body.dataset.refresh)));
    if (isHeld()) showHold();
    else if (!document.hidden) await update().catch(() => showLive('Update failed', 'bad'));
  }
}

// Buttons and keyboard shortcuts

async function copy(button) {
  const code = button.closest('.card').querySelector('pre');
  try {
    await navigator.clipboard.writeText(code.textContent);
    button.textContent = 'Copied';
  } catch {
    // The Clipboard API needs HTTPS or localhost, so fall back to selecting the text.
    getSelection().selectAllChildren(code);
  }
}

document.addEventListener('click', ({ target }) => {
  if (target.matches('[data-copy]')) void copy(target);
  if (!target.closest('#live')) return;
  isPaused = !isPaused;
  showHold();
});

document.addEventListener('keydown', (event) => {
  if (event.key !== '/' || event.ctrlKey || event.metaKey || event.target.closest('.field')) return;
  event.preventDefault();
  document.getElementById('search')?.focus();
});

enhance(document);
void keepUpdating();
