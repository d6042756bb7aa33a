package runner

import (
	"net/netip"
	"slices"
)

// Watch is all that a host knows of other clusters. Their hosts are not its peers: they are in
// none of its groups, so nothing that is open to the cluster is open to them.
type Watch struct {
	// By are the monitor hosts of another cluster that watch this one.
	By []netip.Addr `json:"by,omitempty"`
	// Clusters are the others that this host watches, sorted by name.
	Clusters []Watched `json:"clusters,omitempty"`
	// Unread is a file of the inventory that could not be read, and that the run does without.
	// Clusters may lack one for that reason.
	Unread string `json:"unread,omitempty"`
}

// Watched is a cluster as a monitor host knows it.
type Watched struct {
	Name  string `json:"name"`
	Hosts []Peer `json:"hosts,omitempty"` // see Peer.Outline
	// Authority has the certificates by which its services are verified, in PEM. While one
	// authority replaces another it has both, and Next has the one that stays.
	Authority string `json:"authority,omitempty"`
	Next      string `json:"next,omitempty"`
	// InRun is set if hosts of the cluster take part in this run.
	InRun bool `json:"in_run,omitempty"`
}

// Rotator is an Authority that can be replaced.
type Rotator interface {
	Authority
	// NextAuthority returns the certificate, in PEM, of the one that replaces it; "" for none.
	NextAuthority() string
}

// Collectors returns the addresses of the hosts that collect the cluster's metrics, whichever
// cluster they belong to.
func (v *View) Collectors() []netip.Addr {
	list := slices.Clone(v.Watch.By)
	for _, p := range v.peers[Monitors] {
		list = append(list, p.Address)
	}
	return list
}

// HasMonitor reports whether the cluster has a monitor host of its own. Only then does a look at
// its hosts show its alerts.
func (v *View) HasMonitor() bool { return len(v.peers[Monitors]) > 0 }

// Outline returns what a monitor host of another cluster learns of a peer: where its metrics
// are, and what the alerts depend on.
func (p Peer) Outline() Peer {
	outline := Peer{Name: p.Name, Address: p.Address, Groups: p.Groups}
	for _, c := range p.Claims {
		told := Claims{Role: c.Role, Metrics: c.Metrics, Shared: c.Shared, Backups: c.Backups}
		if c.Archive != nil {
			told.Archive = &Archive{}
		}
		if told.Archive != nil || len(c.Metrics)+len(c.Shared)+len(c.Backups) > 0 {
			outline.Claims = append(outline.Claims, told)
		}
	}
	return outline
}
