import { testFailedNode } from './failedNodeInBothModes';
import { testLastErrors } from './lastErrorsInBothModes';
import { retrySteps } from './retrySteps';

const steps = retrySteps('queue');
testFailedNode(steps);
testLastErrors(steps);
