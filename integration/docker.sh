#!/bin/sh
# The lab needs docker. On Debian and Ubuntu root gets it; anyone else is told what to do.
set -eu

refuse() { echo "lab: $*" >&2; exit 1; }

[ "$(uname -s)" = Linux ] || refuse "the lab does not run on $(uname -s): Docker keeps its containers in a virtual" \
	"machine there, whose addresses pgrun cannot reach. Use a virtual machine with Debian or Ubuntu"

failure=$(docker info 2>&1 >/dev/null) && exit 0

case "$(. /etc/os-release 2>/dev/null && echo "${ID:-} ${ID_LIKE:-}")" in
*debian*) ;;
*) refuse "the lab needs docker: install Docker Engine (https://docs.docker.com/engine/install/), start it, and run make again" ;;
esac
if [ "$(id -u)" != 0 ]; then
	join="sudo usermod --append --groups docker $(id -un), and log in again"
	case "$failure" in
	*"permission denied"*) refuse "you may not use Docker's socket: run $join" ;;
	esac
	command -v docker >/dev/null || refuse "the lab needs docker: run sudo $0, then $join"
	refuse "docker info fails: $failure. To start Docker, run sudo systemctl start docker"
fi

if ! command -v docker >/dev/null || ! command -v dockerd >/dev/null; then
	# Since Debian 13 the client is a package of its own, which docker.io recommends.
	"$(dirname "$0")/image/apt-install.sh" --install-recommends docker.io
fi
# Where no init runs, the daemon is started by hand.
systemctl start docker 2>/dev/null || service docker start 2>/dev/null || true
docker info >/dev/null 2>&1 || { dockerd >/var/log/dockerd.log 2>&1 & }

for _ in $(seq 60); do
	docker info >/dev/null 2>&1 && exit 0
	sleep 1
done
refuse "dockerd does not answer: see docker info, journalctl -u docker, /var/log/dockerd.log"
