package modules_test

import (
	"testing"

	"github.com/pgrun/pgrun/internal/run/moduletest"
	"github.com/pgrun/pgrun/modules"
)

// Check mode relies on Brings: a service may fail to respond because it does not exist yet.
func TestNewServiceSetsBrings(t *testing.T) {
	h := etcdHost()
	for _, c := range []struct {
		name   string
		module modules.Module
		brings bool
	}{
		{"a start", etcdService(), true},
		{"a stop", modules.Service{Name: "etcd", Stopped: true}, false},
		{"a file", modules.File{Path: "/etc/motd", Content: "x"}, false},
	} {
		if change := moduletest.Check(t, h, c.module); change != nil && change.Brings != c.brings || change == nil && c.brings {
			t.Errorf("%s: %+v", c.name, change)
		}
	}
	if err := moduletest.Apply(t, h, etcdService()); err != nil {
		t.Fatal(err)
	}
	h.Put("/etc/etcd/cert.pem", "cert 2")
	if change := moduletest.Check(t, h, etcdService()); change == nil || change.Brings {
		t.Errorf("a reload: %+v", change)
	}
}
