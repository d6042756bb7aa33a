package patroni

import (
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
)

func TestElector(t *testing.T) {
	const plain = "restapi: {connect_address: '10.0.0.1:8008'"
	for _, c := range []struct {
		name, file, scheme, role, unit string
		status                         int
		leads, fails                   bool
	}{
		{name: "never set up"},
		{name: "primary", file: plain + "}", scheme: "http", role: "primary", status: 200, leads: true},
		{name: "TLS", file: plain + ", certfile: /c}", scheme: "https", role: "primary", status: 200, leads: true},
		{name: "primary without the key", file: plain + "}", scheme: "http", role: "primary", status: 503},
		{name: "replica", file: plain + "}", scheme: "http", role: "replica", status: 503},
		{name: "stopped", file: plain + "}", unit: "inactive"},
		{name: "silent", file: plain + "}", unit: "active", fails: true},
		{name: "broken file", file: plain, fails: true},
	} {
		h := fake.New()
		if c.file != "" {
			h.Put(conf.Path, c.file)
		}
		for _, path := range []string{"/patroni", "/primary"} {
			if c.scheme != "" {
				h.Serve("GET", c.scheme+"://10.0.0.1:8008"+path, c.status, `{"state":"running","role":"`+c.role+`"}`)
			}
		}
		h.SetUnit(modules.Unit{Name: conf.Unit, LoadState: "loaded", ActiveState: c.unit})
		if leads, err := new(Role).Leads(t.Context(), h); leads != c.leads || (err != nil) != c.fails {
			t.Errorf("%s: %t, %v", c.name, leads, err)
		}
	}
}
