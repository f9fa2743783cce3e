const RECONNECT_MILLISECONDS = 500;
const SHOWN_MAX = 1_000;

const [title, status, list, form, author, text] = ['title', 'status', 'messages', 'post', 'author', 'text'].map((id) =>
  document.getElementById(id),
);
const requested = new URLSearchParams(location.search).get('room') ?? '';
const room = /^[\w-]{1,40}$/.test(requested) ? requested : 'lobby';
/** The frames that the server has not acknowledged, by id. They are sent again after a reconnect. */
const unsaved = new Map();
let socket;
let isConnected = false;

function connect() {
  socket = new WebSocket(`${location.origin.replace('http', 'ws')}/rooms/${room}`);
  socket.onopen = () => {
    for (const frame of unsaved.values()) socket.send(frame);
  };
  socket.onmessage = ({ data }) => {
    const { messages, saved } = JSON.parse(data);
    if (messages === undefined) unsaved.delete(saved);
    else {
      // The first messages of a connection are the whole history.
      if (!isConnected) list.replaceChildren();
      isConnected = true;
      show(messages);
    }
    showStatus();
  };
  socket.onclose = () => {
    isConnected = false;
    showStatus();
    setTimeout(connect, RECONNECT_MILLISECONDS);
  };
}

function show(messages) {
  const wasAtEnd = list.scrollHeight - list.scrollTop - list.clientHeight < 40;
  for (const message of messages) {
    const time = new Date(message.sentAt).toLocaleTimeString([], { timeStyle: 'short' });
    const item = element('li', element('strong', message.author), element('time', time), element('p', message.text));
    item.classList.toggle('own', message.author === author.value);
    list.append(item);
  }
  while (list.childElementCount > SHOWN_MAX) list.firstElementChild.remove();
  if (wasAtEnd) list.scrollTop = list.scrollHeight;
}

/** `append` turns strings into text nodes, so markup in a message is never parsed. */
function element(tag, ...children) {
  const created = document.createElement(tag);
  created.append(...children);
  return created;
}

function showStatus() {
  const waiting = unsaved.size === 0 ? '' : ` (${unsaved.size} to send)`;
  status.textContent = isConnected ? 'Connected' : `Reconnecting…${waiting}`;
  status.classList.toggle('connected', isConnected);
}

form.onsubmit = (event) => {
  event.preventDefault();
  const id = crypto.randomUUID();
  unsaved.set(id, JSON.stringify({ id, author: author.value, text: text.value }));
  if (socket.readyState === WebSocket.OPEN) socket.send(unsaved.get(id));
  sessionStorage.setItem('author', author.value);
  text.value = '';
  showStatus();
};

title.textContent = `#${room}`;
document.title = `#${room} · Troupe chat`;
author.value = sessionStorage.getItem('author') ?? '';
(author.value === '' ? author : text).focus();
connect();
