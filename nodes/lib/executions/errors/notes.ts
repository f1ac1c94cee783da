import type { Diagnosis } from '../runError';

/*
 * A node that continues after an error outputs little more than its message, and so does a call of a sub-workflow that
 * fails. An execution therefore keeps the diagnoses of its latest errors in its flow context, by message. It shares them
 * with its sub-workflows. Every n8n process loads this file at startup, so it must not import the engine.
 */

export interface ErrorNote {
  /** The start of the message that n8n passes on. */
  readonly text: string;
  /** The message with what the service has said. */
  readonly message: string;
  readonly diagnosis: Diagnosis;
}

/** The key of the notes in an execution's flow context. */
export const ERROR_NOTES = 'agentSwarmErrors';
export const MAX_NOTES = 20;
const MAX_TEXT = 500;

/** The notes that sub-workflows inherit, by the caller's execution context: see `callerMeters`. */
export const callerNotes = new WeakMap<object, ErrorNote[]>();

/** Returns undefined unless the errors of this execution are watched. */
export const notesIn = (flow: Readonly<Record<string, unknown>> = {}): ErrorNote[] | undefined =>
  flow[ERROR_NOTES] as ErrorNote[] | undefined;

export const findNote = (notes: readonly ErrorNote[], text: unknown): ErrorNote | undefined =>
  typeof text === 'string'
    ? notes.find((note) => note.text === text.slice(0, MAX_TEXT))
    : undefined;

/** Adds a note in place of an earlier one with the same text, or else of the oldest. */
export function addNote(notes: ErrorNote[], note: ErrorNote): void {
  const earlier = findNote(notes, note.text) ?? notes.at(-MAX_NOTES);
  if (earlier) notes.splice(notes.indexOf(earlier), 1);
  notes.push({ ...note, text: note.text.slice(0, MAX_TEXT) });
}
