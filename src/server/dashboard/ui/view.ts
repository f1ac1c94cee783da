import { createContext, useContext } from 'hono/jsx';

/** What every component may know about the request. */
export interface View {
  /** False for viewers, and with `--read-only`. */
  readonly mayAct: boolean;
  /** Whether the user may see stored input and the names taken from it. False for viewers. */
  readonly mayReadInput: boolean;
  /** The relative URL of this screen. */
  readonly here: string;
  /** The URL of the n8n editor without a trailing slash; empty when it is not configured. */
  readonly editorUrl: string;
}

export const ViewContext = createContext<View>({
  mayAct: false,
  mayReadInput: false,
  here: './',
  editorUrl: '',
});

export const useView = (): View => useContext(ViewContext);
