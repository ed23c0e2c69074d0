// Installs Chromium with Debian's package manager, if it is not there: the tests in browsers need it. Plain
// JavaScript without imports from outside Node.js, because continuous integration runs it before anything is installed.
import { existsSync } from 'node:fs'
import { canInstall, installPackages } from './debian-packages.js'

const chromium = process.env.CHROMIUM ?? '/usr/bin/chromium'

if (!existsSync(chromium)) {
  if (process.env.CHROMIUM === undefined && canInstall) {
    installPackages(['chromium'])
  } else {
    console.error(
      `There is no Chromium at ${chromium}: install Debian's package chromium, or give its path in CHROMIUM`
    )
    process.exit(1)
  }
}
