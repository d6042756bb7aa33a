package runner

// Backups is the group of the hosts that keep the cluster's backups.
const Backups = "backup"

// A guest is a host of the inventory that has no machine of its own. It uses the machine of its
// owner, a host of another cluster. The owner has all that a machine has only once: packages,
// firewall, clock. The guest has its own users, folders, units and lock.

// Guest reports whether the peer uses another host's machine.
func (p Peer) Guest() bool { return p.GuestOf != "" }

// Suffix ends the names of a guest's users, folders and units: "-orders". It is "" on other hosts.
func (v *View) Suffix() string {
	if !v.Host.Guest() {
		return ""
	}
	return "-" + v.Cluster
}

// GuestPackages returns the packages that a role installs for the guests of a peer.
func (p Peer) GuestPackages(role string) []string {
	var names []string
	for _, c := range p.Claims {
		if c.Guest != "" && c.Role == role {
			names = append(names, c.Packages...)
		}
	}
	return names
}
