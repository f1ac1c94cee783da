import { type BodyName, compareWithLoop } from './compareWithLoop';
import { LOOP_BODIES } from './loopBodies';

compareWithLoop(Object.keys(LOOP_BODIES) as BodyName[]);
