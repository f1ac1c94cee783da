import { resumeQueueAs } from '../../../../src/internal';
import { queueOperation } from './queueOperation';

export const resumeQueueOperation = queueOperation({
  name: 'Resume',
  action: 'Resume queue',
  description: 'Continue processing a paused queue',
  toolDescription: 'Resume a paused queue, so that its tasks start again.',
  done: 'resumed',
  act: resumeQueueAs,
});
