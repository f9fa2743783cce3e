import { createClient } from 'troupe/client';

const { ask, follow } = createClient({ url: '/api', user: null }).conversations(
  new URLSearchParams(location.search).get('id') ?? 'demo',
);
const [messages, answer, form, status] = ['#messages', '#answer', 'form', 'output'].map((each) =>
  document.querySelector(each),
);
const report = (text) => status.replaceChildren(text);
const reportError = ({ message }) => report(message);
/** The index of the last saved message, and of the message that the shown tokens answer. */
let [saved, turn] = [-1, -1];

async function showMessages() {
  for await (const { event } of follow.messages({ last: 50 }, { onStatus: report })) {
    saved = event.index;
    messages.appendChild(document.createElement('li')).append(event.isCancelled ? '(cancelled)' : event.text);
    if (saved > turn) answer.replaceChildren();
  }
}

/** The stream begins with the tokens so far, so a reload or a gap costs none. */
async function showTokens() {
  for (;;)
    try {
      for await (const token of follow.tokens()) {
        if (token === null || token.turn < saved) continue;
        if (token.position === 0) answer.replaceChildren();
        turn = token.turn;
        answer.append(token.text);
      }
    } catch (error) {
      if (error.code !== 'TROUPE_WEB_STREAM_GAP') throw error;
    }
}

form.addEventListener('submit', (event) => {
  event.preventDefault();
  const sending = ask.say(form.elements.text.value);
  sending.then((index) => (index === null ? report('Wait for the answer, or cancel it.') : form.reset()), reportError);
});
document.querySelector('#cancel').addEventListener('click', () => ask.cancel().catch(reportError));
Promise.all([showMessages(), showTokens()]).catch(reportError);
