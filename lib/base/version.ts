/** The version of this package. `npm version` generates this file from `package.json`. */
export const version = '3.1.0'
