import { Tournament } from '@n8n/tournament';
import { Expression } from 'n8n-workflow';

/** Lets `Workflow` evaluate expressions in this process. n8n-workflow has no evaluator until its host registers one. */
export const enableExpressions = (): void => Expression.registerLegacyEvaluator(Tournament);
