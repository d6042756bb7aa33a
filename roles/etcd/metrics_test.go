package etcd

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner/roletest"
)

// Monitor hosts must not get a certificate for the client port.
func TestMetricsHaveAPortOfTheirOwn(t *testing.T) {
	watch := func(c roletest.Cluster) string {
		c.Hosts = append(c.Hosts, roletest.Host{Name: "mon1", Address: "10.0.0.41", Groups: []string{"monitor"}, Sections: c.Hosts[0].Sections})
		view, _ := c.View(t, "db1", Name)
		change, err := newMember(c.Role(t, "db1", Name).(*Role), view).
			configFile(bootstrap{}, plainPorts{}).Check(t.Context(), fake.New())
		if err != nil {
			t.Fatal(err)
		}
		return view.Host.Metrics()[0].Address.String() + "\n" + string(change.After)
	}
	if text := watch(tlsInventory(t)); !strings.HasPrefix(text, "http://10.0.0.1:2381\n") ||
		!strings.Contains(text, "\nlisten-metrics-urls: http://10.0.0.1:2381\n") {
		t.Errorf("with TLS:\n%s", text)
	}
	if text := watch(newInventory("")); !strings.HasPrefix(text, "http://10.0.0.1:2379\n") ||
		strings.Contains(text, "listen-metrics-urls") {
		t.Errorf("without TLS:\n%s", text)
	}
}
