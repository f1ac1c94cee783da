// With `--all`, unit tests share two cores with the integration tests and their servers. A test that takes 0.2 s alone
// can then exceed Jest's default of 5 s. A test of speed measures CPU time instead of relying on this timeout.
jest.setTimeout(30_000);
