import { createClient } from 'troupe/client';

const SHOWN_MAX = 1_000;

const ids = ['title', 'status', 'messages', 'post', 'author', 'text', 'private'];
const [title, status, list, form, author, text, link] = ids.map((id) => document.getElementById(id));
const name = new URLSearchParams(location.search).get('room') || 'lobby';
localStorage.secret ??= crypto.randomUUID();
// The server derives the same id from the secret.
const digest = await crypto.subtle.digest('SHA-256', new TextEncoder().encode(localStorage.secret));
const user = Array.from(new Uint8Array(digest, 0, 16), (byte) => byte.toString(16).padStart(2, '0')).join('');
export const client = createClient({
  url: '/api',
  user,
  headers: { authorization: localStorage.secret },
  timeout: 300_000,
});
const room = client.room(name);

async function follow() {
  const onStatus = (state) => showStatus(state === 'connected' ? 'Connected' : 'Reconnecting…');
  for await (const { event } of room.follow.messages({ last: 200 }, { onStatus })) show(event);
}

function show(message) {
  const wasAtEnd = list.scrollHeight - list.scrollTop - list.clientHeight < 40;
  const time = new Date(message.sentAt).toLocaleTimeString([], { timeStyle: 'short' });
  const item = element('li', element('strong', message.author), element('time', time), element('p', message.text));
  item.classList.toggle('own', message.author === author.value);
  list.append(item);
  if (list.childElementCount > SHOWN_MAX) list.firstElementChild.remove();
  if (wasAtEnd) list.scrollTop = list.scrollHeight;
}

/** `append` turns strings into text nodes, so markup in a message is never parsed. */
function element(tag, ...children) {
  const created = document.createElement(tag);
  created.append(...children);
  return created;
}

function showStatus(message) {
  status.textContent = message;
  status.classList.toggle('connected', message === 'Connected');
}

// Each post waits for the one before, so that retries cannot reorder them.
let posted = Promise.resolve();
form.onsubmit = (event) => {
  event.preventDefault();
  const post = { author: author.value, text: text.value };
  posted = posted.then(() => room.ask.post(post)).catch((error) => showStatus(error.message));
  sessionStorage.author = author.value;
  text.value = '';
};

title.textContent = `#${name}`;
document.title = `#${name} · Troupe chat`;
author.value = sessionStorage.author ?? '';
(author.value === '' ? author : text).focus();
follow().catch((error) => showStatus(error.message));
link.href = `?room=private-${user}`;
