package founding

import "slices"

// evidence is what a host without data knows about the other hosts when it decides whether it may bootstrap the
// cluster.
type evidence struct {
	others    []string // the other hosts in the group postgres
	without   []string // hosts listed in bootstrap_without
	announced map[string]announcement
	since     int64 // etcd's revision of this host's own first announcement
	// settled means that every host in this run has had time to announce its data. Until then, an announcement from an
	// earlier run is not trusted, because the data may have been moved away since.
	settled  bool
	timedOut bool // the timeout has expired
}

type decision int

const (
	mustWait      decision = iota // wait for announcements from the returned hosts
	mayBootstrap                  // no host holds relevant data
	dataElsewhere                 // the returned hosts hold data
	unanswered                    // timed out waiting for announcements from the returned hosts
)

// decideBootstrap is the complete rule for whether a host without data may bootstrap a cluster. When in doubt it
// refuses: an empty cluster under the old name would cut clients off from their data, whereas waiting loses nothing.
func (e evidence) decideBootstrap() (decision, []string) {
	var holders, silent []string
	for _, name := range e.others {
		a, ok := e.announced[name]
		switch {
		case ok && a.data == noData, !ok && slices.Contains(e.without, name):
		case ok && e.isCurrent(a):
			holders = append(holders, name)
		default:
			silent = append(silent, name)
		}
	}
	switch {
	case len(holders) > 0:
		return dataElsewhere, holders
	case len(silent) == 0:
		return mayBootstrap, nil
	case e.timedOut:
		return unanswered, silent
	}
	return mustWait, silent
}

// isCurrent reports whether a host's announcement in etcd, which says whether the host holds data, is up to date.
func (e evidence) isCurrent(a announcement) bool {
	return e.settled || e.timedOut || a.revision > e.since
}
