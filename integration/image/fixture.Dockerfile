
# Stages of trixie for the procedures. Their hosts know Debian 12 as Lab.OfferFormerPostgres leaves it.

# former is installed with Debian 12's PostgreSQL beside the release's own.
FROM installed AS former
RUN printf '%s\n' 'Package: *' 'Pin: release n=bookworm' 'Pin-Priority: 100' > /etc/apt/preferences.d/lab \
 && printf '%s\n' 'Types: deb' 'URIs: http://deb.debian.org/debian' 'Suites: bookworm' 'Components: main' \
      'Signed-By: /usr/share/keyrings/debian-archive-keyring.gpg' > /etc/apt/sources.list.d/lab.sources \
 && echo 'create_main_cluster = off' > /etc/postgresql-common/createcluster.d/lab.conf \
 && printf '#!/bin/sh\nexit 101\n' > /usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d \
 && apt-get update \
 && apt-get install -y --no-install-recommends postgresql-15 \
 && systemctl disable postgresql.service \
 && rm /usr/sbin/policy-rc.d /etc/postgresql-common/createcluster.d/lab.conf

# Debian 12 has no pgvector, so trixie's source is built for 15. The headers are unpacked without their package's
# dependencies, which are all of clang and LLVM.
FROM former AS pgvector
RUN sed -i 's/^Types: deb$/Types: deb deb-src/' /etc/apt/sources.list.d/debian.sources && apt-get update \
 && apt-get install -y --no-install-recommends dpkg-dev gcc libc6-dev make \
 && mkdir /build && cd /build \
 && apt-get download postgresql-server-dev-15 && dpkg-deb --extract postgresql-server-dev-15_*.deb / \
 && apt-get source pgvector && cd pgvector-*/ \
 && make -j2 install DESTDIR=/build/root PG_CONFIG=/usr/lib/postgresql/15/bin/pg_config OPTFLAGS= with_llvm=no \
 && mkdir /build/root/DEBIAN \
 && printf '%s\n' 'Package: postgresql-15-pgvector' "Version: $(dpkg-parsechangelog --show-field Version)" \
      "Architecture: $(dpkg --print-architecture)" 'Depends: postgresql-15' 'Maintainer: the lab' \
      'Description: pgvector for PostgreSQL 15' > /build/root/DEBIAN/control \
 && dpkg-deb --build /build/root /pgvector.deb

# fixture is former with the fixture's extensions for both versions.
FROM former AS fixture
COPY --from=pgvector /pgvector.deb /var/tmp/
RUN apt-get install -y --no-install-recommends /var/tmp/pgvector.deb postgresql-17-pgvector \
      postgresql-15-cron postgresql-17-cron postgresql-15-postgis-3 postgresql-17-postgis-3 \
      postgresql-15-partman postgresql-17-partman \
 && rm /var/tmp/pgvector.deb
