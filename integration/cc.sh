#!/bin/sh
# Makes sure that there is a C compiler: Go's race detector needs one.
set -eu

echo '#include <stdlib.h>' | $(go env CC) -E - >/dev/null 2>&1 && exit 0

if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
	echo "the race detector needs a C compiler: as root, apt-get install gcc libc6-dev" >&2
	exit 1
fi
apt-get update --quiet
DEBIAN_FRONTEND=noninteractive apt-get install --quiet --yes --no-install-recommends gcc libc6-dev
