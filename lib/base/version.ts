/** The version of this package. `npm version` generates this file from `package.json`. */
export const version = '1.2.0'
