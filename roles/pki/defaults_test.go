package pki

import (
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

func TestWhatAHostInherits(t *testing.T) {
	ca, _, err := NewAuthority("orders")
	if err != nil {
		t.Fatal(err)
	}
	const etcd, written = "/etc/etcd/etcd.yml", "# Written by pgrun.\n"
	dir, kept := Folder(certDir), map[string]string{}
	for _, path := range ListAuthorityFiles() {
		kept[path] = ""
	}
	for name, c := range map[string]struct {
		group             string
		files             map[string]string
		between, required bool
	}{
		"a new host":             {"etcd", nil, true, true},
		"destroyed, with its CA": {"etcd", kept, true, true},
		"built without a CA":     {"etcd", map[string]string{etcd: written}, false, false},
		"a backup host, as that": {"backup", map[string]string{dir.Authority(): ""}, false, false},
		"a first run that failed": {
			"etcd", map[string]string{dir.requiredRecord(): "", dir.Authority(): ""}, true, true,
		},
		"built with members only": {
			"etcd", map[string]string{etcd: written + dir.Certificate("etcd"), dir.Certificate(pgrunPurpose): ""}, true, false,
		},
		"built with the defaults, and a certificate is lost": {
			"etcd", map[string]string{etcd: written + dir.Certificate("etcd"), dir.requiredRecord(): ""}, true, true,
		},
	} {
		h, host := fake.New(), runner.Peer{Name: "h", Groups: []string{c.group}}
		for path, text := range c.files {
			h.Put(path, text)
		}
		section := &Role{CACertificate: config.Text(ca)}
		got, isFormer := section.Inherit(t.Context(), h, runner.NewView("orders", host, []runner.Peer{host}, nil, nil))
		role, _ := got.(*Role)
		if role.Between() != c.between || isFormer == c.between || role.RequiresTLS() != c.required {
			t.Errorf("%s: members %t, required %t, former %t", name, role.Between(), role.RequiresTLS(), isFormer)
		}
		if !section.Between() || !section.RequiresTLS() {
			t.Errorf("%s: the shared section has changed", name)
		}
	}
}
