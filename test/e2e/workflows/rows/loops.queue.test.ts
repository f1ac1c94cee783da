import { compareWithLoop, MAIN_BODIES } from './compareWithLoop';

compareWithLoop(MAIN_BODIES);
