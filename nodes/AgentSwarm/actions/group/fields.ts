import { ValidationError } from '../../../../src/internal';
import { field } from '../../../shared/fields';
import { fromAi } from '../../../shared/toolFields';

export const groupIdField = field.text(
  'Group ID',
  'The group_id that Task: Fan Out or Run in Parallel returned, or data.group.id of a join task',
  {
    required: true,
    default: '={{ $json.group_id ?? $json.data?.group?.id }}',
    toolDefault: fromAi('group_id', 'The ID of the group'),
  },
);

/** @throws ValidationError when the field is empty */
export function requireGroupId(groupId: string | undefined): string {
  if (groupId !== undefined) return groupId;
  throw new ValidationError(
    'Group ID',
    'is empty',
    'Enter the group_id that Task: Fan Out or Run in Parallel returned.',
  );
}
