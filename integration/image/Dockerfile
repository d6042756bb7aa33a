# The lab's hosts: bare is what a cloud gives you, with what cloud-init needs; cached is bare with the packages of a cluster on its
# disk already; installed has them installed, and nothing of them runs.
ARG RELEASE=trixie
FROM debian:${RELEASE} AS bare
ARG RELEASE
ARG POSTGRES
ENV DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8 RELEASE=${RELEASE} POSTGRES=${POSTGRES}
STOPSIGNAL SIGRTMIN+3
CMD ["/lab-init"]

# One layer, and what only describes the image before it, since some storage drivers take seconds for each step. The sources are those
# of a fresh Debian: release, updates, security. A mirror's copy of what is still in the making may be weeks old.
RUN valid=yes && if [ "${RELEASE}" = forky ]; then valid=no; fi \
 && rm -f /etc/apt/sources.list /etc/apt/apt.conf.d/docker-* \
 && printf '%s\n' \
      'Types: deb' 'URIs: http://deb.debian.org/debian' "Suites: ${RELEASE} ${RELEASE}-updates" 'Components: main' \
      "Check-Valid-Until: ${valid}" 'Signed-By: /usr/share/keyrings/debian-archive-keyring.gpg' '' \
      'Types: deb' 'URIs: http://deb.debian.org/debian-security' "Suites: ${RELEASE}-security" 'Components: main' \
      "Check-Valid-Until: ${valid}" 'Signed-By: /usr/share/keyrings/debian-archive-keyring.gpg' > /etc/apt/sources.list.d/debian.sources \
 && echo force-unsafe-io > /etc/dpkg/dpkg.cfg.d/unsafe-io \
 && apt-get update \
 && apt-get dist-upgrade -y --no-install-recommends \
 && apt-get install -y --no-install-recommends \
      systemd systemd-sysv dbus openssh-server sudo ca-certificates iproute2 procps locales python3-requests python3-yaml \
# The lab boots a host with pivot_root, which forky has in another package.
 && { command -v pivot_root || apt-get install -y --no-install-recommends util-linux-extra; } \
 && apt-get clean && rm -rf /var/lib/apt/lists/* \
# Timers of apt and units that a container cannot have. Each host makes its own host keys, as in a cloud.
 && systemctl mask apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer e2scrub_all.timer fstrim.timer \
      systemd-logind.service getty.target console-getty.service systemd-udevd.service \
 && rm -f /etc/ssh/ssh_host_* /etc/machine-id && touch /etc/machine-id \
 && printf '%s\n' '[Unit]' 'Before=ssh.service ssh.socket' 'ConditionPathExists=!/etc/ssh/ssh_host_ed25519_key' \
      '[Service]' 'Type=oneshot' 'ExecStart=/usr/bin/ssh-keygen -A' \
      '[Install]' 'WantedBy=multi-user.target' > /etc/systemd/system/host-keys.service \
 && systemctl enable host-keys.service ssh.service \
 && useradd --create-home --shell /bin/bash admin \
 && echo 'admin ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/admin && chmod 0440 /etc/sudoers.d/admin \
 && install -d -m 0700 -o admin -g admin /home/admin/.ssh \
# systemd 258 and later refuse cgroup v1, which a machine may still have: v2 can be mounted beside it, with a group for this host alone.
 && if [ "${RELEASE}" = forky ]; then printf '%s\n' '#!/bin/sh -e' \
      'if [ ! -e /sys/fs/cgroup/cgroup.controllers ]; then' \
      '  umount -R /sys/fs/cgroup; mount -t cgroup2 cgroup2 /sys/fs/cgroup' \
      '  echo $$ > $(mktemp -d /sys/fs/cgroup/pgrun-lab-XXXXXX)/cgroup.procs' \
      "  exec unshare --cgroup sh -ec 'umount /sys/fs/cgroup; mount -t cgroup2 cgroup2 /sys/fs/cgroup; exec /lib/systemd/systemd'" \
      'fi' 'exec /lib/systemd/systemd' > /lab-init && chmod +x /lab-init; \
    else ln -s /lib/systemd/systemd /lab-init; fi

FROM bare AS cached
# The newest of everything, and of what an upgrade test begins with the version of the release too.
RUN rm -f /etc/apt/apt.conf.d/docker-clean && apt-get update \
 && packages="postgresql-${POSTGRES} postgresql-client-${POSTGRES} patroni python3-etcd python3-psycopg2 etcd-server etcd-client haproxy keepalived pgbouncer pacemaker pcs resource-agents chrony rsyslog-gnutls pgbackrest \
    prometheus prometheus-alertmanager prometheus-node-exporter prometheus-postgres-exporter prometheus-pgbouncer-exporter" \
 && apt-get install -y --download-only --no-install-recommends $packages \
 && cd /var/cache/apt/archives \
 && for package in postgresql-${POSTGRES} postgresql-client-${POSTGRES} libpq5 haproxy; do apt-get download $package/${RELEASE}; done

# For tests of what comes after: no cluster of Debian's own, no service that starts, as an administrator would leave it.
FROM cached AS installed
RUN mkdir -p /etc/postgresql-common/createcluster.d && echo 'create_main_cluster = off' > /etc/postgresql-common/createcluster.d/lab.conf \
 && printf '#!/bin/sh\nexit 101\n' > /usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d \
 && apt-get install -y --no-install-recommends postgresql-${POSTGRES} postgresql-client-${POSTGRES} patroni python3-etcd etcd-server etcd-client haproxy \
 && systemctl disable postgresql.service patroni.service etcd.service haproxy.service \
# Nearly all labs are of trixie. On the other releases, and on cached, pgrun still has to install these.
 && if [ "${RELEASE}" = trixie ]; then \
      services="pgbouncer keepalived prometheus prometheus-alertmanager prometheus-node-exporter prometheus-postgres-exporter prometheus-pgbouncer-exporter" \
   && apt-get install -y --no-install-recommends $services pgbackrest logrotate tzdata-legacy \
   && systemctl disable $services pgbackrest; fi \
 && rm /usr/sbin/policy-rc.d /etc/postgresql-common/createcluster.d/lab.conf
