package pgmonitor_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/internal/textfiles"
	"github.com/pgrun/pgrun/roles/pgmonitor"
	"github.com/pgrun/pgrun/runner/roletest"
)

func TestHostsExportSynchronousMode(t *testing.T) {
	for _, test := range []struct {
		mode        string
		hosts, want int
	}{{"auto", 3, 1}, {"auto", 2, 1}, {"off", 3, 0}, {"on", 2, 1}, {"quorum", 3, 1}, {"on", 1, 0}} {
		c, h := monitoredCluster(t, "password: "+password), bareHost()
		c.Hosts[0].Sections["patroni"] = "synchronous_mode: '" + test.mode + "'"
		for i := 2; i <= test.hosts; i++ {
			c.Hosts = append(c.Hosts, roletest.Host{
				Name: fmt.Sprint("db", i), Address: fmt.Sprint("10.0.0.1", i),
				Groups: []string{"postgres"}, Sections: c.Hosts[0].Sections,
			})
		}
		if steps, err := c.Apply(t, "db1", pgmonitor.Name, h, false); err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		text := h.Content(textfiles.Dir + "/synchronous.prom")
		if !strings.HasSuffix(text, fmt.Sprintf("\npgrun_synchronous_mode %d\n", test.want)) {
			t.Errorf("%+v:\n%s", test, text)
		}
	}
}
