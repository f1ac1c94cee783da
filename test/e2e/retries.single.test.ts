import { testFailedNode } from './failedNodeInBothModes';
import { testLastErrors } from './lastErrorsInBothModes';
import { retrySteps } from './retrySteps';

const steps = retrySteps('single');
testFailedNode(steps);
testLastErrors(steps);
