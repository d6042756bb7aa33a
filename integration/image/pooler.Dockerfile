
# Stages of bookworm, whose own PgBouncer is too old for pgrun. Users take PGDG's there.

# trixie's package gets a program that is built from its source against this release's libraries.
FROM installed AS pgbouncer
RUN printf '%s\n' 'Package: *' 'Pin: release n=trixie' 'Pin-Priority: 100' > /etc/apt/preferences.d/lab \
 && printf '%s\n' 'Types: deb deb-src' 'URIs: http://deb.debian.org/debian' 'Suites: trixie' 'Components: main' \
      'Signed-By: /usr/share/keyrings/debian-archive-keyring.gpg' > /etc/apt/sources.list.d/lab.sources \
 && apt-get update \
 && apt-get install -y --no-install-recommends \
      dpkg-dev gcc libc6-dev make pkg-config libevent-dev libssl-dev libsystemd-dev \
 && mkdir /build && cd /build \
 && apt-get download pgbouncer/trixie && dpkg-deb --raw-extract pgbouncer_*.deb root \
 && apt-get source pgbouncer/trixie && cd pgbouncer-*/ \
 && ./configure --with-systemd && make -j2 pgbouncer && install -s pgbouncer /build/root/usr/sbin/pgbouncer \
 && sed -i 's/^Depends: .*/Depends: postgresql-common, libevent-2.1-7, libssl3, libsystemd0/' /build/root/DEBIAN/control \
 && dpkg-deb --build /build/root /pgbouncer.deb

# pooler is installed with that PgBouncer.
FROM installed AS pooler
COPY --from=pgbouncer /pgbouncer.deb /var/tmp/
RUN printf '#!/bin/sh\nexit 101\n' > /usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d \
 && apt-get install -y --no-install-recommends /var/tmp/pgbouncer.deb \
 && systemctl disable pgbouncer.service \
 && rm /usr/sbin/policy-rc.d /var/tmp/pgbouncer.deb
