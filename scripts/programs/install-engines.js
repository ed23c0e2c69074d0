// Installs Firefox, WebKit and what isolates them with Debian's package manager, if they are not there: the tests in
// browsers need them. Plain JavaScript, because continuous integration runs it before anything is installed.
import { existsSync } from 'node:fs'
import { canInstall, installPackages } from './debian-packages.js'

const programs = {
  'firefox-esr': '/usr/bin/firefox-esr',
  'webkit2gtk-driver': '/usr/bin/WebKitWebDriver',
  xvfb: '/usr/bin/Xvfb',
  iproute2: '/bin/ip'
}
const missing = Object.keys(programs).filter(name => !existsSync(programs[name]))

if (missing.length > 0 && canInstall) {
  installPackages(missing)
} else if (missing.length > 0) {
  console.error(`The tests in Firefox and WebKit need these packages of Debian: ${missing.join(' ')}`)
  console.error("Install them, or leave those tests out: TEST_LEAVE_OUT='browser/firefox browser/webkit'")
  process.exit(1)
}
