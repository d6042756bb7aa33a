package fault

// Disks and certificates.
const (
	// A disk has less than 256 MiB free (for `/var/log`, 1 MiB), or no inodes. The fault names what fills it. **Never
	// remove files in `pg_wal`.** Only a running server with some free space removes WAL, at a `CHECKPOINT`; otherwise
	// enlarge the disk first. If you drop a slot to free WAL, its client misses changes. While the disk is full,
	// `site.yml` needs `preflight.min_disk_mb: 0`.
	DiskFull Code = "disk-full"

	// A disk is over 92 % full, in a cluster without a monitor host. See [disk-full](#disk-full).
	DiskNearlyFull Code = "disk-nearly-full"

	// A disk is mounted read-only. Remount it only when you know that it is sound.
	DiskReadOnly Code = "disk-read-only"

	// A session has waited 5 s for one read or write, or 20 statements older than 5 s keep waiting for the disk. The
	// disk may be overloaded, throttled or failing. If it is the leader's,
	// [`failover.yml`](failover.md#fail-over-by-hand) promotes a replica without it.
	DiskStalled Code = "disk-stalled"

	// A certificate, its key or the CA's certificate is missing.
	CertificateMissing Code = "certificate-missing"

	// A certificate has less than a quarter of its lifetime left, and less than a year. `site.yml` renews it, unless
	// it is [the CA's](certificates.md#replace-the-ca) or your own `ssl_cert_file`.
	CertificateExpiring Code = "certificate-expiring"

	// Clients and members that verify the certificate reject it. See [certificate-expiring](#certificate-expiring).
	CertificateExpired Code = "certificate-expired"

	// PostgreSQL's certificate has expired, is not from a trusted CA, or lacks the host's address. No replica could
	// reconnect to this member, so [planned work is refused](certificates.md#expired-certificates).
	CertificateRejected Code = "certificate-rejected"

	// `pki.members` is not what the cluster has. If you have set it to true, run `site.yml`, which
	// [moves the cluster to TLS](certificates.md#move-a-running-cluster-to-tls). It cannot be turned off.
	MembersTLSDiffers Code = "members-tls-differs"

	// etcd is open to whoever reaches it, and the inventory has not asked for that. Either `pki.members` is not set,
	// or [the move to TLS](certificates.md#move-a-running-cluster-to-tls) is unfinished.
	MembersWithoutTLS Code = "members-without-tls"
)
