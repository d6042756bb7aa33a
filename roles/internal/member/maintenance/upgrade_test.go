package maintenance

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules/apt"
)

func TestSoftware(t *testing.T) {
	s := software{server: "postgresql-17", packages: map[string]apt.Offer{
		"postgresql-17": {Installed: "17.11-0+deb13u1", Candidate: "17.12-0+deb13u1"},
		"patroni":       {Installed: "4.0.7-3~deb13u1", Candidate: "4.0.7-3~deb13u1"},
	}, node: nodeOn170011()}
	if got := strings.Join(s.listOutdated(), ", "); got != "postgresql-17 17.11-0+deb13u1 -> 17.12-0+deb13u1" {
		t.Errorf("outdated: %s", got)
	}
	if patroni, server, err := s.findStale(); patroni != "" || server != "" || err != nil {
		t.Errorf("behind: %q, %q, %v", patroni, server, err)
	}
	if s.upgradedFilter()(s.node) {
		t.Error("a member that runs the old version counts as upgraded")
	}
	s.packages["postgresql-17"] = apt.Offer{Installed: "17.12-0+deb13u1", Candidate: "17.12-0+deb13u1"}
	if _, server, _ := s.findStale(); server != "PostgreSQL 17.12 is installed but 17.11 is running" {
		t.Errorf("behind: %q", server)
	}
}

func TestProgress(t *testing.T) {
	older := nodeOn170011()
	newer := older
	newer.ServerVersion = 170012
	if got := describeUpgrade(older, newer); got != "PostgreSQL 17.11 -> 17.12" {
		t.Error(got)
	}
	newer.Patroni.Version = "4.0.9"
	if got := describeUpgrade(older, newer); got != "PostgreSQL 17.11 -> 17.12, Patroni 4.0.7 -> 4.0.9" {
		t.Error(got)
	}
	if got := describeUpgrade(older, older); got != "packages updated, running versions unchanged" {
		t.Error(got)
	}
}

func nodeOn170011() rest.Node {
	n := rest.Node{State: "running", Role: "primary", ServerVersion: 170011}
	n.Patroni.Version = "4.0.7"
	return n
}
