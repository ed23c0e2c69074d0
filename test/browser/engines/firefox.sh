#!/bin/sh
# Playwright starts Firefox in a process group of its own, where it would outlive a test that is killed.
exec setpriv --pdeathsig KILL /usr/bin/firefox-esr "$@"
