package roles_test

import (
	"slices"
	"strconv"
	"testing"

	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// Access to etcd controls which member is the leader, so the certificates presented to clients, poolers and balancers
// must not grant it.
func TestWhichCertificatesOpenEtcd(t *testing.T) {
	certificate, key, err := pki.NewAuthority("orders")
	if err != nil {
		t.Fatal(err)
	}
	c := fullCluster()
	for i, h := range c.Hosts {
		sections := map[string]string{pki.Name: "{members: true, ca_certificate: " + strconv.Quote(string(certificate)) + ", ca_key: " + strconv.Quote(string(key)) + "}"}
		for name, text := range h.Sections {
			sections[name] = text
		}
		c.Hosts[i].Sections = sections
	}
	for host, want := range map[string][]string{"db1": {"etcd", "patroni", "pgrun"}, "lb1": {"pgrun"}, "other": nil} {
		view, _ := c.View(t, host, pki.Name)
		var open []string
		for _, x := range view.Host.Certificates() {
			if x.Client {
				open = append(open, x.Purpose)
			}
		}
		slices.Sort(open)
		if !slices.Equal(open, want) {
			t.Errorf("on %s %v open etcd, want %v", host, open, want)
		}
	}
	view, _ := c.View(t, "db1", pki.Name)
	if !slices.ContainsFunc(view.Host.Certificates(), func(x runner.Certificate) bool { return x.Purpose == "postgres" && !x.Client }) {
		t.Error("PostgreSQL has no certificate of its own")
	}
}

// Roles of these groups query etcd from their hosts, so pgrun needs a certificate there.
func TestHostsOfAllGroupsGetIntoEtcd(t *testing.T) {
	section := &pki.Role{CACertificate: "x", Members: new(true)}
	for _, entry := range roles.Registry() {
		host := runner.Peer{Groups: []string{entry.Group}}
		claims := section.Claims(&runner.View{Host: host})
		if got := len(claims.Certificates) > 0; got != (entry.Group != "") {
			t.Errorf("a host for the role %s, in group %q, gets a certificate: %t", entry.Name, entry.Group, got)
		}
	}
}
