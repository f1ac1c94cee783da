import { triggerSchema } from '../../src/internal';

/**
 * The engine's defaults, reused as the form's defaults, so that adding an option group changes nothing until one of its
 * fields is edited.
 */
export const DEFAULTS = triggerSchema.parse({ topology: { queue: 'any' } });
