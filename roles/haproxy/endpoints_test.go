package haproxy_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	hostcmd "github.com/pgrun/pgrun/internal/hostcmd/region"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/endpoints"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/runner"
)

func TestOnlyAPartneredClusterClosesItsPorts(t *testing.T) {
	c, b := newCluster("synchronous_port: 0", "", "", ""), newBalancer()
	apply := func() string {
		t.Helper()
		b.ClearLog()
		if _, err := c.Apply(t, "lb1", "haproxy", b, false); err != nil {
			t.Fatal(err)
		}
		return b.Log()
	}
	if log := apply(); strings.Contains(log, "nft") || strings.Contains(log, "endpoints") {
		t.Errorf("without a partner:\n%s", log)
	}

	c.Watch.Partner = &runner.Watched{Name: "milan"}
	b.Offer(fake.Package{Name: "nftables", Version: "1.1.3-1"})
	b.SetUnit(modules.Unit{Name: "pgrun-endpoints.timer", LoadState: "loaded", ActiveState: "inactive"})
	b.Say("[5000]", program.Path)
	b.Say("[5000]", program.ArgvNow(t.Context(), fake.New(), hostcmd.UpdateEndpoints())...)
	b.Say("", "nft")
	apply()
	var e hostcmd.Endpoints
	if err := json.Unmarshal([]byte(b.Content(endpoints.SettingsPath)), &e); err != nil {
		t.Fatal(err)
	}
	timer, _ := b.Unit(t.Context(), "pgrun-endpoints.timer")
	const want = "{writes [5000]} [{replicas [5001]} {asynchronous [5003]}] 3"
	if got := fmt.Sprint(e.Writes, e.Reads, len(e.Members)); got != want || !timer.Running() {
		t.Errorf("the settings have %s, and the timer is %s", got, timer.ActiveState)
	}

	c.Watch.Partner = nil
	log := apply()
	timer, _ = b.Unit(t.Context(), "pgrun-endpoints.timer")
	if !strings.Contains(log, "delete table inet pgrun_endpoints") || timer.Running() ||
		b.Content(endpoints.SettingsPath) != "" {
		t.Errorf("after the partner has gone:\n%s", log)
	}
}
