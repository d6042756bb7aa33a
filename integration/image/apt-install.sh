#!/bin/sh
# Installs packages on this machine. It waits for another apt, such as the one that runs just after a boot.
# apt's own DPkg::Lock::Timeout covers neither the lock of the package lists nor that of the downloads.
set -eu

run_apt() {
	waited=
	until output=$(LC_ALL=C DEBIAN_FRONTEND=noninteractive apt-get --quiet --yes "$@" 2>&1); do
		holder=$(echo "$output" | grep -m1 'Could not get lock') || { echo "$output" >&2; return 1; }
		[ -n "$waited" ] || echo "waiting for another apt to end: ${holder#E: }" >&2
		waited=yes
		sleep 2
	done
}

echo "apt-get install $*" >&2
run_apt update
run_apt install "$@"
