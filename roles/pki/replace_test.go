package pki_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// A new CA must reach all hosts in the same run, or they would reject each other.
func TestNewCANeedsAllHosts(t *testing.T) {
	first, firstKey := newCA(t)
	second, secondKey := newCA(t)
	both, turned := append(first[:len(first):len(first)], second...), append(second[:len(second):len(second)], first...)
	for name, x := range map[string]struct {
		before, now, key []byte
		leftOut, failed  []string
		want             string // "" if the run continues
	}{
		"the same, limited":      {first, first, firstKey, []string{"db2"}, nil, ""},
		"the first run, limited": {first, both, firstKey, []string{"db2"}, nil, ""},
		"the second run":         {both, turned, secondKey, nil, nil, ""},
		"the second run, limited": {both, turned, secondKey, []string{"db2", "lb1"}, nil,
			"this run does not include db2, lb1"},
		"the second run, a balancer is down": {both, turned, secondKey, nil, []string{"lb1"},
			"this run does not include lb1"},
		"the third run": {turned, second, secondKey, nil, nil, ""},
		"the third run, limited": {turned, second, secondKey, []string{"db2"}, nil,
			"this run does not include db2"},
		"it missed the first run": {first, turned, secondKey, nil, nil, "replace that CA with rotate-ca.yml"},
		"it missed all runs":      {first, second, secondKey, nil, nil, ""},
		"one run for all three, limited": {first, second, secondKey, []string{"db2"}, nil,
			"this run does not include db2"},
		"a damaged file": {[]byte("x"), second, secondKey, []string{"db2"}, nil, ""},
	} {
		c, h := newCluster(withMembers(pkiSection(x.now, x.key))), newMachine()
		h.PutDir("/etc/ssl/pgrun", modules.Root(0o755))
		h.Put(pki.AuthorityPath, string(x.before))
		c.LeftOut, c.Failed = x.leftOut, x.failed
		target, _ := c.Target(t, "db1", "pki", h, false)
		checked := c.Action(t, "db1", "pki", "check").Do(t.Context(), target)
		_, applied := c.Apply(t, "db1", "server", h, false)
		for step, err := range map[string]error{"check": checked, "apply": applied} {
			if x.want == "" && err != nil || x.want != "" && (!runner.IsRefused(err) || !strings.Contains(err.Error(), x.want)) {
				t.Errorf("%s, %s: %v, want %q", name, step, err, x.want)
			}
		}
		if written := h.Content(pki.CertificatePath("postgres")) != ""; written != (x.want == "") {
			t.Errorf("%s: there is a certificate: %t", name, written)
		}
	}
}

// Without TLS between members, no other role notices that the CA has changed.
func TestAnotherCAIsRefusedWithoutMembers(t *testing.T) {
	first, _ := newCA(t)
	second, key := newCA(t)
	c, h := newCluster(pkiSection(second, key)), newMachine()
	h.PutDir("/etc/ssl/pgrun", modules.Root(0o755))
	h.Put(pki.AuthorityPath, string(first))
	target, _ := c.Target(t, "db1", "pki", h, false)
	check := func() error { return c.Action(t, "db1", "pki", "check").Do(t.Context(), target) }
	if err := check(); !runner.IsRefused(err) || !strings.Contains(err.Error(), "the hosts trust another CA") {
		t.Error(err)
	}
	h.Delete(pki.AuthorityPath)
	if err := check(); err != nil {
		t.Error(err)
	}
}
