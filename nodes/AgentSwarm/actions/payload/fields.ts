import { HOUR_MS, payloadSchema } from '../../../../src/internal';
import { field } from '../../../lib/forms/fields';
import { fromAi } from '../../../lib/forms/toolFields';
import { defaultsOf } from '../../../lib/forms/versions';

export const claimField = field.text(
  'Claim',
  'The reference to the stored payload, as returned by Payload: Store or Task: Dispatch',
  {
    required: true,
    ...defaultsOf('claim'),
    toolDefault: fromAi('claim', 'The claim; it begins with claim:'),
  },
);

export const timeToLiveField = (displayName: string, description: string) =>
  field.number(displayName, description, {
    max: 2160,
    default: payloadSchema.parse({}).ttlMs / HOUR_MS,
  });
