/** That of this package, as in `package.json`. */
export const version = '0.8.0'
