#!/bin/sh
# Makes sure that there is a C compiler: Go's race detector needs one.
set -eu

echo '#include <stdlib.h>' | $(go env CC) -E - >/dev/null 2>&1 && exit 0

sudo=
[ "$(id -u)" = 0 ] || sudo=sudo
echo "the race detector needs a C compiler" >&2
if ! command -v apt-get >/dev/null || ! $sudo "$(dirname "$0")/image/apt-install.sh" --no-install-recommends gcc libc6-dev; then
	echo "install one, and run make again: as root, apt-get install gcc libc6-dev" >&2
	exit 1
fi
