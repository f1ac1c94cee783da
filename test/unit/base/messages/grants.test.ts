import { withoutGrants, withGrantsAgain } from '../../../../src/base/messages/grants';

const RIGHTS = {
  'x-swarm-claims': 'claim:a',
  'x-swarm-rights': '["claim:b"]',
  'x-swarm-group': '0:1:01234567:nightly',
};
const DEAD = { 'x-swarm-reason': 'run_timeout', 'x-swarm-failure': '{}', 'x-swarm-attempt': 5 };
const OTHERS = { 'x-swarm-origin-key': 'customer.7', kind: 'invoice' };

test.each([
  ['this version', RIGHTS],
  ['version 1.0, without x-swarm-rights', { ...RIGHTS, 'x-swarm-rights': undefined }],
])(
  'for a dead letter written by %s, withGrantsAgain restores the access rights that withoutGrants removed',
  (_version, rights) => {
    const once = withoutGrants({ ...OTHERS, ...DEAD, ...rights });
    const twice = withoutGrants({ ...once, ...DEAD });
    expect(twice).toEqual({
      ...OTHERS,
      'x-swarm-rights': '[]',
      'x-swarm-given-up': expect.any(String) as string,
    });
    expect(withGrantsAgain({ ...twice, ...DEAD })).toEqual({ ...OTHERS, ...DEAD, ...rights });
  },
);
