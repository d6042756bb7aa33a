package fault

// The faults that the controller finds, or that are about connections between hosts.
const (
	HostDown             Code = "host-down"
	HostHung             Code = "host-hung"
	SSHFailed            Code = "ssh-failed"
	InstanceStopped      Code = "instance-stopped"
	PacketLoss           Code = "packet-loss"
	NetworkPartition     Code = "network-partition"
	PortUnreachable      Code = "port-unreachable"
	VersionsIncompatible Code = "versions-incompatible"
	VirtualIPConflict    Code = "virtual-ip-conflict"
	// Other is the code of a finding that has none, as from a role of another Go module.
	Other Code = "other"
)
