
# older is cached with something to upgrade to: until Lab.Publish removes the pins, apt sees PostgreSQL and HAProxy of the point
# release only. After a point release the security suite has the same versions for a while, which a pin would hide too.
FROM cached AS older
RUN hide() { printf 'Package: %s\nPin: release n=%s\nPin-Priority: -1\n\n' "$1" "$2" >> /etc/apt/preferences.d/lab; } \
 && has_newer() { [ "$(apt-cache madison "$1" | cut -d'|' -f2 | sort -u | wc -l)" -gt 1 ]; } \
 && former= && if [ "${RELEASE}" = trixie ]; then former=bookworm; fi \
 && apt-get update \
 && if has_newer postgresql-${POSTGRES}; then hide 'postgresql-* libpq5 libpq-dev' ${RELEASE}-security; fi \
 && if has_newer haproxy; then hide haproxy ${RELEASE}-security; fi \
# etcd and Patroni are those of Lab.Former.
 && if [ -n "$former" ]; then \
      hide 'etcd-server etcd-client patroni' ${RELEASE} \
   && printf '%s\n' 'Types: deb' 'URIs: http://deb.debian.org/debian' "Suites: $former" 'Components: main' \
        'Signed-By: /usr/share/keyrings/debian-archive-keyring.gpg' > /etc/apt/sources.list.d/lab.sources \
   && apt-get update \
   && apt-get install -y --download-only --no-install-recommends etcd-server etcd-client patroni python3-etcd; fi

# older-installed has those versions installed, and nothing of them runs.
FROM older AS older-installed
RUN mkdir -p /etc/postgresql-common/createcluster.d && echo 'create_main_cluster = off' > /etc/postgresql-common/createcluster.d/lab.conf \
 && printf '#!/bin/sh\nexit 101\n' > /usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d \
 && apt-get install -y --no-install-recommends postgresql-${POSTGRES} postgresql-client-${POSTGRES} patroni python3-etcd etcd-server etcd-client haproxy \
 && systemctl disable postgresql.service patroni.service etcd.service haproxy.service \
 && rm /usr/sbin/policy-rc.d /etc/postgresql-common/createcluster.d/lab.conf
