# The checks of pgrun audit, in the order of its report. The fields are those of Check in audit.go.
# Numbers are those of the CIS benchmark for PostgreSQL 16 and 17, and of pgdsat's additions. The wording is pgrun's.
- {id: "1.1", title: packages come from sources that you have approved, manual: true}
- {id: "1.2", title: no package is installed without need, manual: true}
- {id: "1.3", title: the server starts at boot, advice: run site.yml}
- id: "1.4"
  title: the data directory is initialized, and private
  advice: give the directory to postgres, with mode 0700
- id: "1.4.3"
  source: pgdsat
  title: data pages have checksums
  advice: stop the cluster, and run `pg_checksums --enable` on each member
- id: "1.4.4"
  source: pgdsat
  title: the WAL has a disk of its own
  inventory: "postgres: {wal_dir: /srv/wal}"
  advice: mount a disk there first; docs/storage.md says how existing WAL moves
- {id: "1.5", title: the newest security fixes are installed, manual: true}
- {id: "1.6", title: no shell profile sets PGPASSWORD, advice: "remove the line, and use ~/.pgpass"}
- {id: "1.7", title: no process has PGPASSWORD in its environment, advice: give that program a password file}
- {id: "2.1", title: files that postgres creates in a shell are private, hardening: true}
- {id: "2.2", title: only root can change the extensions, advice: "give the directory to root, with mode 0755"}
- {id: "2.3", title: psql keeps no history, advice: replace each file with a link to /dev/null}
- {id: "2.4", title: no connection service file has a password, advice: move the password to ~/.pgpass}
- {id: "2.5", source: pgdsat, title: pg_hba.conf is private, advice: give the file mode 0600}
- id: "2.6"
  source: pgdsat
  title: not every system user can reach the socket
  hardening: true
  advice: hardening leaves the socket open if postgres.hba has a local rule, or postgres.parameters sets its mode
- {id: "3.1.2", title: the log has a destination, settings: {log_destination: [jsonlog, "*"]}}
- {id: "3.1.3", title: the logging collector runs, settings: {logging_collector: ["on"]}}
- {id: "3.1.4", title: the log has a directory, settings: {log_directory: [/var/log/postgresql, "*"]}}
- {id: "3.1.5", title: log files are named as your policy says, manual: true}
- id: "3.1.6"
  title: only postgres can read the log
  hardening: true
  advice: with logging.forward the mode stays 0640, since the forwarder reads through the group postgres
- {id: "3.1.7", title: a reused log file starts empty, settings: {log_truncate_on_rotation: ["on"]}}
- {id: "3.1.8", title: log files rotate as often as your policy says, manual: true}
- {id: "3.1.9", title: log files rotate at the size that your policy says, manual: true}
- {id: "3.1.10", title: syslog has the facility that your policy says, manual: true}
- {id: "3.1.11", title: syslog keeps repeated messages, settings: {syslog_sequence_numbers: ["on"]}}
- {id: "3.1.12", title: syslog keeps long messages, settings: {syslog_split_messages: ["on"]}}
- {id: "3.1.13", title: syslog has the program name that your policy says, manual: true}
- {id: "3.1.14", title: warnings and worse are logged, settings: {log_min_messages: [warning]}}
- {id: "3.1.15", title: statements that fail are logged, settings: {log_min_error_statement: [error]}}
- {id: "3.1.16", title: parse trees stay out of the log, settings: {debug_print_parse: ["off"]}}
- {id: "3.1.17", title: rewritten queries stay out of the log, settings: {debug_print_rewritten: ["off"]}}
- {id: "3.1.18", title: plan trees stay out of the log, settings: {debug_print_plan: ["off"]}}
- {id: "3.1.19", title: debug output is indented, settings: {debug_pretty_print: ["on"]}}
- {id: "3.1.20", title: logins are logged, settings: {log_connections: ["on", "*"]}}
- {id: "3.1.21", title: the end of each session is logged, settings: {log_disconnections: ["on"]}}
- {id: "3.1.22", title: errors are logged in full, settings: {log_error_verbosity: [verbose]}}
- {id: "3.1.23", title: logging does not wait for DNS, settings: {log_hostname: ["off"]}}
- id: "3.1.24"
  title: log lines say when, who and from where
  inventory: 'postgres: {parameters: {log_line_prefix: "%m [%p] %q%u@%d %h %a "}}'
- {id: "3.1.25", title: schema changes are logged, settings: {log_statement: [ddl, mod, all]}}
- {id: "3.1.26", title: the log is in UTC, settings: {log_timezone: [UTC, GMT, Etc/UTC]}}
- {id: "3.2", title: pgaudit is loaded and logs, hardening: true}
- {id: "4.1", title: nobody can log in to the host as postgres, advice: "run `passwd -l postgres`, and remove its SSH keys"}
- {id: "4.2", title: only administrators can become postgres, manual: true}
- id: "4.3"
  title: postgres is the only superuser
  advice: "remove `superuser: true` from postgres.roles; for other roles run `ALTER ROLE NAME NOSUPERUSER`, or revoke the membership"
- {id: "4.4", title: unused roles cannot log in, manual: true}
- {id: "4.5", title: no function runs with more privileges than it needs, manual: true}
- {id: "4.6", title: no role can change more tables than it needs to, manual: true}
- {id: "4.7", title: row-level security is on where it is needed, manual: true}
- {id: "4.8", title: set_user records who becomes a superuser}
- {id: "4.9", title: predefined roles replace superusers where they can, manual: true}
- id: "4.10"
  source: pgdsat
  title: the schema public needs a grant
  hardening: true
  advice: hardening skips a database in which tables of that schema are granted to PUBLIC
- {id: "5.1", title: no command line has a database password, advice: give that program a password file}
- {id: "5.2", title: the server listens on named addresses only, advice: run site.yml}
- {id: "5.3", title: logins over the socket are authenticated, advice: "run site.yml, which rewrites pg_hba.conf"}
- {id: "5.4", title: logins over TCP use a strong method, advice: "run site.yml, which rewrites pg_hba.conf"}
- id: "5.5"
  title: each role has a connection limit
  hardening: true
  advice: "for a role that is not in postgres.roles, run `ALTER ROLE NAME CONNECTION LIMIT 20`"
- {id: "5.6", title: weak passwords are rejected, hardening: true}
- {id: "5.7", source: pgdsat, title: guessing passwords is slow, hardening: true}
- id: "5.8"
  source: pgdsat
  title: every login over TCP is encrypted
  hardening: true
  inventory: "pki: {required: true}"
  advice: "rules of postgres.hba need `type: hostssl`"
- id: "5.9"
  source: pgdsat
  title: no rule admits a very large network
  advice: use at most a /16, or a /48 with IPv6, in cluster.networks and postgres.hba
- {id: "5.10", source: pgdsat, title: each role can connect only to the databases that it needs, manual: true}
- {id: "5.11", source: pgdsat, title: no rule for TCP admits a superuser by name, advice: remove the rule from postgres.hba}
- {id: "5.12", source: pgdsat, title: passwords are stored with SCRAM, advice: "run site.yml, and set each MD5 password again"}
- {id: "6.1", title: you know which settings an attacker could use, manual: true}
- id: "6.2"
  title: sessions start without debugging aids
  settings:
    ignore_system_indexes: ["off"]
    jit_debugging_support: ["off"]
    jit_profiling_support: ["off"]
    log_connections: ["on", "*"]
    log_disconnections: ["on"]
    post_auth_delay: ["0"]
- {id: "6.3", title: settings that need a restart have been reviewed, manual: true}
- {id: "6.4", title: settings that need a reload have been reviewed, manual: true}
- {id: "6.5", title: settings that a superuser can change have been reviewed, manual: true}
- {id: "6.6", title: settings that any role can change have been reviewed, manual: true}
- id: "6.7"
  title: the host is in FIPS mode
  advice: that takes a system with certified modules, such as Ubuntu Pro; waive it if you need none
- id: "6.8"
  title: the server offers TLS
  inventory: "pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key}"
  advice: docs/certificates.md says how to make the CA
- {id: "6.9", title: clients need TLS 1.3, groups: [postgres, poolers], hardening: true}
- {id: "6.10", title: all ciphers have forward secrecy, hardening: true}
- {id: "6.11", title: pgcrypto protects the columns that need it, manual: true}
- {id: "7.1", title: replication does not use a superuser, advice: let that client log in with a role that has only REPLICATION}
- {id: "7.2", title: replication commands are logged, settings: {log_replication_commands: ["on"]}}
- {id: "7.3", title: pg_basebackup works, manual: true}
- id: "7.4"
  title: the WAL is archived
  inventory: &backups "pgbackrest: {cipher_pass: !file secrets/backups}"
  advice: &repository also add a host to the group backup, or set pgbackrest.s3 (docs/backups.md)
- id: "7.5"
  title: replicas insist on TLS
  inventory: "pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key}"
- {id: "8.1", title: logs and temporary files cannot fill the data's disk, manual: true}
- {id: "8.2", title: pgBackRest is set up, inventory: *backups, advice: *repository}
- {id: "8.3", title: paths and preloaded libraries have been reviewed, manual: true}

- id: etcd-tls
  source: pgrun
  groups: [etcd]
  title: etcd requires TLS
  inventory: "pki: {members: true}"
  advice: site.yml moves a running cluster to TLS while clients write (docs/certificates.md#move-a-running-cluster-to-tls)
- id: pgbouncer-advisories
  source: pgrun
  groups: [poolers]
  title: PgBouncer has the fixes of known advisories
  advice: upgrade PgBouncer with `pgrun rolling-upgrade.yml`
- {id: backups, source: pgrun, groups: [backup], title: each repository has a recent backup, inventory: *backups, advice: *repository}
- id: restore-test
  source: pgrun
  groups: [backup]
  title: a restore test has passed in the last 35 days
  inventory: 'pgbackrest: {schedule: {trial: "Sun 06:00"}}'
  advice: it needs a host in the group backup; `pgrun backup-verify.yml` runs one now
- id: watchdog
  source: pgrun
  title: a watchdog resets a leader that hangs
  inventory: "patroni: {watchdog: required}"
  advice: the host needs a watchdog device or the kernel's softdog
- id: plain-secrets
  source: pgrun
  groups: []
  title: the inventory has no secret in plain text
- id: site-loss
  source: pgrun
  title: the cluster survives the loss of any site
  inventory: "cluster: {site: third}"
  advice: "set this for a new host in the group etcd: etcd needs three sites, and members and balancers two (docs/topologies.md#several-sites)"
