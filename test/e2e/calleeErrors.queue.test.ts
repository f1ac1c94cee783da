import { testCalleeErrors } from './calleeErrorsInBothModes';
import { retrySteps } from './retrySteps';

testCalleeErrors(retrySteps('queue'));
