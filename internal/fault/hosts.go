package fault

// Hosts and the network.
const (
	// Neither SSH nor the other hosts reach the host. If it is lost for good, [remove it](hosts.md#remove-a-host).
	HostDown Code = "host-down"

	// `remove-node.yml` has taken the host out of the cluster, but the inventory still has it. Take it out, and run
	// `site.yml`. To keep the host after all, see [Remove a host](hosts.md#remove-a-host).
	//
	// If the removal of a balancer was interrupted, repeat its command first.
	HostRemoved Code = "host-removed"

	// The host accepts connections, but neither its SSH server nor its services respond. Restart the host.
	HostHung Code = "host-hung"

	// pgrun cannot log in, but no other host reports this host as unreachable. Its services may be healthy. Repair the
	// login; the fault quotes the error.
	SSHFailed Code = "ssh-failed"

	// EC2 reports that an instance is stopped. Only the other instances' timers log this, for the
	// [alarms](aws.md#alarms). Start the instance, or [replace it](aws.md#replace-an-instance).
	InstanceStopped Code = "instance-stopped"

	// The host responds only at times: 40 attempts to connect had three or more gaps. Repair its network; do not
	// remove the host. If it is the leader, no failover comes while it renews its key, and a switchover can fail.
	// `status` then prints [`failover.yml`](failover.md#fail-over-by-hand), provided that a replica can take over.
	PacketLoss Code = "packet-loss"

	// Hosts that pgrun reaches cannot connect to each other. pgrun judges the cluster by the larger side. Repair the
	// network between them.
	NetworkPartition Code = "network-partition"

	// A host cannot connect to a port that it needs. Check the firewalls on both hosts and between them. If that keeps
	// clients from the leader, `status` also prints [`failover.yml`](failover.md#fail-over-by-hand).
	PortUnreachable Code = "port-unreachable"

	// The host has a Patroni, etcd or PostgreSQL that pgrun did not set up, so every playbook with roles is refused,
	// even `destroy.yml`. pgrun takes over nothing in place: move the data to other hosts by [adoption](adoption.md)
	// or [import](import.md). A package's unused default data is accepted. pgrun looks at running processes, `/etc`
	// and the usual directories, so it misses a stopped server elsewhere.
	//
	// The host of a retired server is accepted once it no longer has what the message lists. After pgrun has set up a
	// host, another server may run beside the cluster on another port.
	ForeignHost Code = "foreign-host"

	// Another process has taken the port of a service.
	PortInUse Code = "port-in-use"

	// pgrun's program on the host is missing or not executable. Archiving, backups and the balancers' checks need it.
	HelperUnusable Code = "helper-unusable"

	// A database host has lost over a tenth of its memory since the last `site.yml`. After a boot, PostgreSQL runs
	// with [provisional settings](hosts.md#resize-a-host). Lower any memory settings in `postgres.parameters`
	// and `os.sysctl` before you run `site.yml`.
	MemoryReduced Code = "memory-reduced"

	// A host that [configures itself](cloud-init.md) has failed, and will try again. See its `/var/log/pgrun.json`.
	UnattendedRunFailed Code = "unattended-run-failed"
)
