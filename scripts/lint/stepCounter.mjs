/*
 * A backtracking matcher that counts its steps. It tries alternatives in the order in which JavaScript does, so the count
 * grows as the real running time does, but is the same on every machine.
 */

/**
 * Returns a memoised predicate that tests a character code against one atom of the pattern: a character, class or set.
 */
export function characterTest(node, flags) {
  const pattern = new RegExp(`^${node.raw}$`, flags.replace(/[gmy]/g, ''));
  const known = [];
  return (code) => (known[code] ??= pattern.test(String.fromCharCode(code)));
}

/**
 * Measures how much work a regular expression takes to match.
 *
 * @param pattern the expression, as a regexpp `Pattern` node
 * @returns a function that counts the matching steps for an input, up to a limit. With the `g` flag, it counts the
 *   steps for all matches.
 */
export function stepCounter(pattern, flags) {
  const start = compile(pattern, { kind: 'match' }, 1, flags);
  return (text, limit) => {
    const run = { text, steps: 0, limit };
    for (let at = 0; at <= text.length && run.steps < limit;) {
      const end = matchAt(start, at, run);
      if (end >= 0 && !flags.includes('g')) break;
      at = Math.max(at + 1, end);
    }
    return run.steps;
  };
}

/**
 * Compiles an AST node into matcher states that continue with `next`.
 *
 * @param direction 1 to match forwards, or -1 inside a lookbehind
 */
function compile(node, next, direction, flags) {
  const before = (after, child) => compile(child, after, direction, flags);
  const either = (node, after, way) =>
    node.alternatives
      .map((alternative) => compile(alternative, after, way, flags))
      .reduceRight((other, first) => ({ kind: 'fork', next: first, other }));
  switch (node.type) {
    case 'Pattern':
    case 'Group':
    case 'CapturingGroup':
      return either(node, next, direction);
    case 'Alternative':
      return node.elements[direction > 0 ? 'reduceRight' : 'reduce'](before, next);
    case 'Backreference':
      // Approximate a backreference by matching the referenced group's pattern again.
      return before(next, [node.resolved].flat()[0]);
    case 'Quantifier':
      return repetition(node, next, before);
    case 'Assertion': {
      if (!node.alternatives) return { kind: 'assert', holds: boundaryTest(node, flags), next };
      const body = either(node, { kind: 'match' }, node.kind === 'lookahead' ? 1 : -1);
      const holds = (at, run) => matchAt(body, at, run) < 0 === node.negate;
      return { kind: 'assert', holds, next };
    }
    default:
      return { kind: 'character', accepts: characterTest(node, flags), direction, next };
  }
}

function repetition({ element, min, max, greedy }, next, before) {
  const optional = (after) => {
    const fork = { kind: 'fork' };
    const again = { kind: 'enter', next: before({ kind: 'leave', next: after ?? fork }, element) };
    return Object.assign(fork, greedy ? { next: again, other: next } : { next, other: again });
  };
  let state = max === Infinity ? optional() : next;
  for (let count = min; count < max && max !== Infinity; count += 1) state = optional(state);
  for (let count = 0; count < min; count += 1) state = before(state, element);
  return state;
}

function boundaryTest({ raw }, flags) {
  const boundary = new RegExp(raw, flags.includes('m') ? 'my' : 'y');
  return (at, { text }) => {
    boundary.lastIndex = at;
    return boundary.test(text);
  };
}

/** Returns the end index of the match that starts at `from`, or -1 if there is no match. */
function matchAt(start, from, run) {
  const choices = [];
  let [state, at] = [start, from];
  // True while the current repetition of a quantifier has matched no characters. JavaScript rejects an empty
  // repetition, so this matcher does too.
  let isEmpty = false;
  for (; run.steps < run.limit; run.steps += 1) {
    let fails = false;
    if (state.kind === 'character') {
      const index = state.direction > 0 ? at : at - 1;
      fails = index < 0 || index >= run.text.length || !state.accepts(run.text.charCodeAt(index));
      at += state.direction;
      isEmpty = false;
    } else if (state.kind === 'fork') choices.push(isEmpty, at, state.other);
    else if (state.kind === 'enter') isEmpty = true;
    else if (state.kind === 'leave') fails = isEmpty;
    else if (state.kind === 'assert') fails = !state.holds(at, run);
    else return at;
    if (!fails) state = state.next;
    else if (choices.length === 0) break;
    else {
      state = choices.pop();
      at = choices.pop();
      isEmpty = choices.pop();
    }
  }
  return -1;
}
