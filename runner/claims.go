package runner

import (
	"cmp"
	"net/netip"
	"slices"
)

// Claimer is a role that declares the resources it uses on its host, so that other roles can act on them. For example,
// preflight checks the declared ports, a guard stops other programs from upgrading the packages, and the leader creates
// the database objects. No other code then needs to know the role's name or ports.
type Claimer interface {
	// Claims derives the claims from the section and the inventory, never from the machine. It is called only for hosts in
	// the role's group. The result must contain no Secret, because all hosts of the cluster receive it.
	Claims(v *View) Claims
}

// Claims are the resources that a role declares on one host.
type Claims struct {
	Role string `json:"role"` // set by the engine
	// Guest is set if the host holds these claims on behalf of a guest on its machine, and names that guest. The engine
	// sets it.
	Guest string `json:"guest,omitempty"`
	// Ports are the ports that its services listen on. Two roles on a host cannot share a port.
	Ports []Port `json:"ports,omitempty"`
	// Folders are its data directories.
	Folders []string `json:"folders,omitempty"`
	// Logs are glob patterns of log files outside journald, with one message per line.
	Logs []string `json:"logs,omitempty"`
	// LogGroup is the group that may read Logs.
	LogGroup string `json:"log_group,omitempty"`
	// Units are services that only pgrun restarts.
	Units []string `json:"units,omitempty"`
	// Packages are packages that only pgrun upgrades. The first is the service's main package: if it is installed, the
	// host is assumed to run the service.
	Packages []string `json:"packages,omitempty"`
	// Roles are database roles without a password, which the leader creates.
	Roles []string `json:"roles,omitempty"`
	// Objects are database objects that the leader creates after Roles.
	Objects []Object `json:"objects,omitempty"`
	// Rules are pg_hba.conf lines that precede the general ones.
	Rules []string `json:"rules,omitempty"`
	// RoleChange lists shell commands that Patroni runs on the host, as postgres, when its member becomes the leader or a
	// replica. Their output goes to Patroni's journald log, which pgrun searches for pg_rewind messages.
	RoleChange []string `json:"role_change,omitempty"`
	// Doors are the endpoints that clients connect to.
	Doors []Door `json:"doors,omitempty"`
	// Shared lists virtual IPs. Each is held by one host at a time, and clients use it to reach that host's write and read
	// endpoints.
	Shared []netip.Addr `json:"shared,omitempty"`
	// Holds is set for a role whose service can pause clients. It must have the actions ActionHold and ActionRelease.
	Holds bool `json:"holds,omitempty"`
	// AsksToHold is set for a role that calls Target.Hold or Target.Strike. The controller refuses such requests from
	// hosts without this claim.
	AsksToHold bool `json:"asks_to_hold,omitempty"`
	// Certificates are the certificates that its services present to clients.
	Certificates []Certificate `json:"certificates,omitempty"`
	// Archive is set by a role that archives the WAL of the host's server.
	Archive *Archive `json:"archive,omitempty"`
	// Backups is the host's backup schedule, as systemd calendar expressions.
	Backups []string `json:"backups,omitempty"`
	// Metrics are the metrics endpoints of its services. They and their ports are claimed only if the cluster is
	// monitored.
	Metrics []Endpoint `json:"metrics,omitempty"`
}

// Archive describes how a server archives and restores its WAL.
type Archive struct {
	Push string `json:"push"` // archive_command
	Get  string `json:"get"`  // restore_command
	// Copy is the program that Patroni runs to create a replica from a backup. Patroni appends options, including a
	// --connstring for the leader.
	Copy string `json:"copy"`
	// Inherit is the program that makes a new leader archive the WAL that the former leader had not archived. It runs as
	// postgres.
	Inherit string `json:"inherit"`
	// Vacant is a program that checks that the archive holds no backups of another cluster with the same name. It exits
	// with 0 if there are none, with ArchiveTaken if there are some, and with another code if the check itself fails. It
	// prints the reason, and runs as postgres.
	Vacant string `json:"vacant"`
}

// Port is a port that a role's service listens on, or a portless IP protocol that it uses with other hosts.
type Port struct {
	Number int `json:"number"`
	// Protocol is "" for TCP, or "udp". Any other value names a portless IP protocol, and Number is then the protocol
	// number.
	Protocol string `json:"protocol,omitempty"`
	Key      string `json:"-"`    // the section key that sets the number
	What     string `json:"what"` // in a message: "PostgreSQL", "etcd for its clients"
	Unit     string `json:"unit"` // the systemd unit that listens
	// Process names a process that may legitimately hold the port while the unit is stopped. For example, a PostgreSQL
	// server that keeps running after its Patroni has stopped is adopted rather than reported as a conflict.
	Process string `json:"process,omitempty"`
	// Groups and Networks list who must be able to reach the port. If another cluster monitors this one, the group
	// Monitors includes that cluster's monitor hosts, but the group "all" does not.
	Groups   []string       `json:"groups,omitempty"`
	Networks []netip.Prefix `json:"networks,omitempty"`
}

// Portless reports whether p's protocol has no port numbers, that is, whether it is neither TCP nor UDP.
func (p Port) Portless() bool { return p.Protocol != "" && p.Protocol != "udp" }

// Object is an object in the database server. Both SQL strings run as the superuser in the database postgres, so they
// must use qualified names.
type Object struct {
	Name string `json:"name"` // the step's name: "function pgbouncer.login"
	// Is holds a query that returns JSON true if the object is in the desired state.
	Is string `json:"is"`
	// Make holds the statements that create or repair it.
	Make string `json:"make"`
}

// The purposes of endpoints.
const (
	DoorServer = "server" // the PostgreSQL server of this host, whatever its role
	DoorWrites = "writes" // the current leader
	DoorReads  = "reads"  // the replicas
)

// Door is an endpoint that accepts PostgreSQL client connections.
type Door struct {
	Purpose string     `json:"purpose"`
	Address netip.Addr `json:"address"`
	Port    int        `json:"port"`
	// Rank is higher for an endpoint in front of others, such as a pooler in front of its server. It is negative for an
	// address that may route to another host.
	Rank int `json:"rank,omitempty"`
	// Shared is set for a virtual IP, which another host may currently hold.
	Shared bool `json:"shared,omitempty"`
	// Plain is set if the service does not use TLS.
	Plain bool `json:"plain,omitempty"`
}

// Doors returns the peer's client endpoints that serve a purpose, such as writes.
func (p Peer) Doors(purpose string) []Door {
	var endpoints []Door
	for _, c := range p.Claims {
		for _, d := range c.Doors {
			if d.Purpose == purpose {
				endpoints = append(endpoints, d)
			}
		}
	}
	if purpose == DoorServer {
		return endpoints
	}
	own := endpoints
	for _, c := range p.Claims {
		for _, address := range c.Shared {
			for _, d := range own {
				if d.Rank >= 0 {
					d.Address, d.Shared = address, true
					endpoints = append(endpoints, d)
				}
			}
		}
	}
	return endpoints
}

// Door returns the peer's preferred endpoint for a purpose, and whether it has one.
func (p Peer) Door(purpose string) (Door, bool) {
	doors := p.Doors(purpose)
	if len(doors) == 0 {
		return Door{}, false
	}
	return slices.MaxFunc(doors, Door.Compare), true
}

// Compare orders two endpoints with the same purpose so that the preferred one sorts first. A virtual IP is preferred,
// because it survives the loss of a host. Otherwise the higher Rank is preferred.
func (d Door) Compare(other Door) int {
	if d.Shared != other.Shared {
		if d.Shared {
			return 1
		}
		return -1
	}
	return cmp.Compare(d.Rank, other.Rank)
}

// Ports returns the ports of all roles of a peer.
func (p Peer) Ports() []Port {
	var ports []Port
	for _, c := range p.Claims {
		ports = append(ports, c.Ports...)
	}
	return ports
}

// Archive returns the WAL archive settings of the host's server, or nil if it does not archive.
func (p Peer) Archive() *Archive {
	for _, c := range p.Claims {
		if c.Archive != nil {
			return c.Archive
		}
	}
	return nil
}

// IsTCPOpenTo reports whether this is a TCP port that a host of the cluster may connect to.
func (p Port) IsTCPOpenTo(host Peer) bool {
	return p.Protocol == "" && (slices.Contains(p.Groups, "all") || slices.ContainsFunc(p.Groups, host.In))
}
