/** Fields that only node versions before 3 have. Their forms take the wording from here, and the nodes still read them. */
export const retiredFields = {};
