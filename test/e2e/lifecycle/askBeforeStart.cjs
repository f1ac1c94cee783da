/** An external hook of n8n, with which the side-effect server can delay or reject the start of the workflow "errors". */
async function ask({ name, nodes }) {
  if (name !== 'errors') return;
  const url = nodes.Effect.parameters.url.replace(/^=(.*)\/error$/, '$1/start');
  if (!(await fetch(url, { method: 'POST' })).ok) throw new Error('the start was rejected');
}

module.exports = { workflow: { preExecute: [ask] } };
