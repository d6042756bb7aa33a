
# next is a stage of forky with PostgreSQL 19 beside 18. Packages of experimental are taken only where they are newer.
FROM bare AS next
ENV POSTGRES=19
RUN printf '%s\n' 'Package: src:postgresql-19' 'Pin: release a=experimental' 'Pin-Priority: 500' > /etc/apt/preferences.d/next \
 && printf '%s\n' 'Types: deb' 'URIs: http://deb.debian.org/debian' 'Suites: experimental' 'Components: main' \
      'Check-Valid-Until: no' 'Signed-By: /usr/share/keyrings/debian-archive-keyring.gpg' > /etc/apt/sources.list.d/next.sources \
 && mkdir -p /etc/postgresql-common/createcluster.d \
 && echo 'create_main_cluster = off' > /etc/postgresql-common/createcluster.d/lab.conf \
 && printf '#!/bin/sh\nexit 101\n' > /usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d \
 && apt-get update \
 && services="patroni haproxy pgbouncer pgbackrest" \
 && apt-get install -y --no-install-recommends postgresql-18 postgresql-19 python3-etcd etcd-server etcd-client \
      logrotate tzdata-legacy $services \
 && systemctl disable postgresql etcd $services \
 && rm /usr/sbin/policy-rc.d /etc/postgresql-common/createcluster.d/lab.conf
