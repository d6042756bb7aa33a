
# applications adds Debian's packages of common drivers and frameworks, and a whole application, to the clients' host.
FROM bare AS applications
RUN apt-get update \
 && printf '#!/bin/sh\nexit 101\n' > /usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d \
 && apt-get install -y --no-install-recommends \
      postgresql-client-${POSTGRES} default-jdk-headless libpostgresql-jdbc-java python3-psycopg python3-psycopg2 \
      python3-asyncpg python3-sqlalchemy python3-django ruby-activerecord ruby-pg nodejs node-pg php-cli php-pgsql \
      dbconfig-no-thanks miniflux \
 && systemctl disable miniflux && rm /usr/sbin/policy-rc.d && apt-get clean
