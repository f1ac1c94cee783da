/** Shows times in the zone of the reader, and refreshes the parts of the page that are marked as live. */
const REFRESH_MS = 5000;
/** While a replay or discard runs. */
const PROGRESS_MS = 700;

const showTimes = (root) => {
  for (const time of root.querySelectorAll('time')) {
    const at = new Date(time.dateTime);
    const isToday = at.toDateString() === new Date().toDateString();
    time.title = at.toISOString();
    time.textContent = isToday ? at.toLocaleTimeString() : at.toLocaleString();
  }
};

/** What somebody reads or has selected stays as it is. */
const isInUse = (part) =>
  part.contains(document.activeElement) ||
  (!getSelection().isCollapsed && getSelection().containsNode(part, true));

const refresh = async () => {
  const parts = [...document.querySelectorAll('[data-live]')];
  if (document.hidden || parts.length === 0) return;
  const answer = await fetch(location.href, { cache: 'no-cache' });
  if (!answer.ok || answer.redirected) return;
  const page = new DOMParser().parseFromString(await answer.text(), 'text/html');
  showTimes(page);
  for (const part of parts) {
    const fresh = page.getElementById(part.id);
    if (fresh && !isInUse(part) && fresh.innerHTML !== part.innerHTML) part.replaceWith(fresh);
  }
};

showTimes(document);
const isProgress = document.getElementById('progress') !== null;
setInterval(() => refresh().catch(() => undefined), isProgress ? PROGRESS_MS : REFRESH_MS);
