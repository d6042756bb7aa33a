package runner

import (
	"cmp"
	"net/netip"
	"slices"
)

// Claimer is a role that has something on its host that other roles need to know
// about: preflight looks for its ports, a guard keeps other programs from
// upgrading its packages, the leader creates what it needs in the database.
// Nobody but the role itself knows its name or its ports.
type Claimer interface {
	// Claims follow from the section and the inventory, never from the machine.
	// They are asked for on hosts of the role's group only. No Secret may be in
	// them: all hosts of the cluster get them.
	Claims(v *View) Claims
}

// Claims are what a role has on one host.
type Claims struct {
	Role string `json:"role"` // set by the engine
	// Guest names the guest for which the host holds these claims, if any. The engine sets it.
	Guest string `json:"guest,omitempty"`
	// Ports that its services listen on. Two roles of a host cannot have the
	// same one.
	Ports []Port `json:"ports,omitempty"`
	// Folders hold data.
	Folders []string `json:"folders,omitempty"`
	// Logs are files outside the journal, as patterns, with a message in each line.
	Logs []string `json:"logs,omitempty"`
	// LogGroup is the group that may read Logs.
	LogGroup string `json:"log_group,omitempty"`
	// Units are services that only pgrun restarts.
	Units []string `json:"units,omitempty"`
	// Packages are those that only pgrun upgrades. The first is the service's own:
	// where it is installed, the host serves.
	Packages []string `json:"packages,omitempty"`
	// Roles are database roles without a password, which the leader creates.
	Roles []string `json:"roles,omitempty"`
	// Objects are what the leader creates for the role after that.
	Objects []Object `json:"objects,omitempty"`
	// Rules are lines of pg_hba.conf, before the general ones.
	Rules []string `json:"rules,omitempty"`
	// RoleChange are commands of the shell that Patroni runs on the host, as postgres,
	// when its member has become the leader or a replica. What they print is in Patroni's
	// journal, where pgrun looks for lines of pg_rewind.
	RoleChange []string `json:"role_change,omitempty"`
	// Doors are where clients connect.
	Doors []Door `json:"doors,omitempty"`
	// Shared are addresses that one of several hosts has at a time. There, clients reach
	// the doors for writes and reads of whichever host that is.
	Shared []netip.Addr `json:"shared,omitempty"`
	// Holds is set for a role whose service can make clients wait, and that has the actions
	// ActionHold and ActionRelease.
	Holds bool `json:"holds,omitempty"`
	// AsksToHold is set for a role that uses Target.Hold or Target.Strike. The request of any other host is
	// refused.
	AsksToHold bool `json:"asks_to_hold,omitempty"`
	// Certificates are those that its services show to clients.
	Certificates []Certificate `json:"certificates,omitempty"`
	// Archive is set by a role that keeps the WAL of the host's server elsewhere.
	Archive *Archive `json:"archive,omitempty"`
	// Backups are the times at which the host takes backups, as systemd's timers take them.
	Backups []string `json:"backups,omitempty"`
	// Metrics are where its services give theirs. They are claimed where the cluster is
	// monitored, and so are ports for them.
	Metrics []Endpoint `json:"metrics,omitempty"`
}

// Archive is how a server keeps its WAL outside its host, and gets it back.
type Archive struct {
	Push string `json:"push"` // archive_command
	Get  string `json:"get"`  // restore_command
	// Copy is a program by which Patroni makes a replica's data from a backup. Patroni adds
	// options, of which --connstring leads to the leader.
	Copy string `json:"copy"`
	// Inherit is a program that has a new leader archive what the former one had not. It runs as postgres.
	Inherit string `json:"inherit"`
	// Vacant is a program that succeeds if the archive has no backups of another cluster under this name. It exits with
	// ArchiveTaken if it has, and with another code if it cannot tell, and prints why. It runs as postgres.
	Vacant string `json:"vacant"`
}

// ArchiveTaken is the exit code of [Archive.Vacant] for an archive that is another cluster's.
const ArchiveTaken = 6

// Port is a port that a service of the role listens on, or a protocol without ports that
// it speaks with other hosts.
type Port struct {
	Number int `json:"number"`
	// Protocol is "" for TCP, and "udp". Any other name is of a protocol of IP that has no
	// ports; Number is the protocol's then.
	Protocol string `json:"protocol,omitempty"`
	Key      string `json:"-"`    // of the section: where the number can be changed
	What     string `json:"what"` // in a message: "PostgreSQL", "etcd for its clients"
	Unit     string `json:"unit"` // the systemd unit that listens
	// Process may have the port while the unit does not run: a PostgreSQL that
	// outlived its Patroni is taken over, not refused.
	Process string `json:"process,omitempty"`
	// Groups and Networks are who has to reach it. Monitors stands for those of another cluster
	// too, if they watch this one; "all" does not.
	Groups   []string       `json:"groups,omitempty"`
	Networks []netip.Prefix `json:"networks,omitempty"`
}

// Portless reports whether it is a protocol without ports.
func (p Port) Portless() bool { return p.Protocol != "" && p.Protocol != "udp" }

// Object is something in the database server. Both texts run as the superuser in
// the database postgres, so names in them are qualified.
type Object struct {
	Name string `json:"name"` // the step's name: "function pgbouncer.login"
	// Is is a query that returns true as JSON when the object is as it should be.
	Is string `json:"is"`
	// Make are statements that create or repair it.
	Make string `json:"make"`
}

// The purposes of doors.
const (
	DoorServer = "server" // the PostgreSQL server of this host, whatever its role
	DoorWrites = "writes" // whichever server leads
	DoorReads  = "reads"  // the replicas
)

// Door is a port at which clients speak PostgreSQL's protocol.
type Door struct {
	Purpose string     `json:"purpose"`
	Address netip.Addr `json:"address"`
	Port    int        `json:"port"`
	// Rank is higher for a door in front of others, such as a pooler before its server.
	// It is negative for an address that may lead to another host.
	Rank int `json:"rank,omitempty"`
	// Shared is set for an address that another host may have at the moment.
	Shared bool `json:"shared,omitempty"`
	// Plain is set where the service speaks no TLS.
	Plain bool `json:"plain,omitempty"`
}

// Doors returns all doors of a peer for a purpose.
func (p Peer) Doors(purpose string) []Door {
	var doors []Door
	for _, c := range p.Claims {
		for _, d := range c.Doors {
			if d.Purpose == purpose {
				doors = append(doors, d)
			}
		}
	}
	if purpose == DoorServer {
		return doors
	}
	own := doors
	for _, c := range p.Claims {
		for _, address := range c.Shared {
			for _, d := range own {
				if d.Rank >= 0 {
					d.Address, d.Shared = address, true
					doors = append(doors, d)
				}
			}
		}
	}
	return doors
}

// Door returns the best door of a peer for a purpose, and whether it has one.
func (p Peer) Door(purpose string) (Door, bool) {
	doors := p.Doors(purpose)
	if len(doors) == 0 {
		return Door{}, false
	}
	return slices.MaxFunc(doors, Door.Compare), true
}

// Compare orders the doors of a purpose. Clients use the last: one that outlives its host,
// and that is in front of the others.
func (d Door) Compare(other Door) int {
	if d.Shared != other.Shared {
		if d.Shared {
			return 1
		}
		return -1
	}
	return cmp.Compare(d.Rank, other.Rank)
}

// Ports returns those of all roles of a peer.
func (p Peer) Ports() []Port {
	var ports []Port
	for _, c := range p.Claims {
		ports = append(ports, c.Ports...)
	}
	return ports
}

// Archive returns how the host's server keeps its WAL elsewhere, nil if it does not.
func (p Peer) Archive() *Archive {
	for _, c := range p.Claims {
		if c.Archive != nil {
			return c.Archive
		}
	}
	return nil
}
