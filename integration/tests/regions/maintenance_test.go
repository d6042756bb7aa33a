//go:build integration

package regions

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/monitor"
	"github.com/pgrun/pgrun/integration/internal/regionlab"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestRegionsMaintained monitors both clusters from the standby's region, upgrades their packages and removes a host.
func TestRegionsMaintained(t *testing.T) {
	t.Parallel()
	r := regionlab.Start(t, lab.Config{Name: "regions-maintained", Older: true}, "db1 db2 db3", "db4 db5 db6 mon1")
	for _, h := range r.Databases() {
		harness.Must(t, h.PublishPatroni(t.Context())) // a standby cluster and its source need Patroni 4
	}
	runSteps(t, r, regionStep{"monitored", checkLinkAlert}, regionStep{"upgraded", upgradeRegions},
		regionStep{"a host is removed", removeStandbyLeader})
}

// checkLinkAlert cuts the link and waits until the alert is pending. TestRunbooks covers the firing of alerts.
func checkLinkAlert(t *testing.T, r *regionlab.Regions) {
	mon := monitor.Prometheus{Host: r.Host("mon1")}
	text := strings.Replace(string(harness.ReadFile(t, r.Inventory())), "{db4: {},", "{mon1: {}, db4: {},", 1)
	harness.WriteFile(t, r.Inventory(), text+fmt.Sprintf(`    monitor: {hosts: {mon1: {ansible_host: %s}}}
    monitored:
      children: {milan: {}, paris: {}}
      vars:
        pgmonitor:
          password: !file secrets/statistics
          scrape_interval: 5s
          evaluation_interval: 2s
          receivers: {webhook: {url: "http://127.0.0.1:9/"}}
`, mon.Address))
	r.Site(t).Want(t, 0)
	r.CheckFollows(t, "milan", "paris")
	w := r.StartWriting(t, "monitored")
	mon.AwaitAlerts(t, time.Minute)

	rule := strings.Fields("FORWARD -p tcp --dport 5432 -j REJECT --reject-with tcp-reset")
	harness.Must(t, r.Host("router").Iptables(t.Context(), append([]string{"-I"}, rule...)...))
	harness.SQL(t, r.Sides["paris"].Leader(t),
		"SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = 'standby_milan'")
	harness.Eventually(t, 2*time.Minute, func(ctx context.Context) error { return awaitStandbyLagAlert(ctx, mon, true) })
	harness.Must(t, r.Host("router").Iptables(t.Context(), append([]string{"-D"}, rule...)...))
	harness.Eventually(t, time.Minute, func(ctx context.Context) error { return awaitStandbyLagAlert(ctx, mon, false) })
	w.Finish(t, "the link is cut", time.Second)
}

func awaitStandbyLagAlert(ctx context.Context, p monitor.Prometheus, want bool) error {
	replies, err := p.Query(ctx, "query?query="+
		url.QueryEscape(`ALERTS{alertname="StandbyClusterBehind", cluster="milan"}`))
	if err != nil {
		return err
	}
	if is := len(replies[0].Data.Result) > 0; is != want {
		time.Sleep(time.Second) // leave CPU time for the hosts
		return fmt.Errorf("StandbyClusterBehind is active: %t", is)
	}
	return nil
}

// upgradeRegions upgrades the standby cluster first, as docs/regions.md advises.
func upgradeRegions(t *testing.T, r *regionlab.Regions) {
	older := r.RunningVersions(t)
	harness.Must(t, r.Publish(t.Context()))
	w := r.StartWriting(t, "upgraded")
	r.Run(t, "rolling-upgrade.yml", "-l", "milan").Want(t, 0)
	r.Run(t, "rolling-upgrade.yml", "-l", "paris").Want(t, 0)
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "rolling upgrades of both clusters", harness.SwitchoverGap)
	for what, version := range r.RunningVersions(t) {
		if version == older[what] && !strings.HasSuffix(what, "Patroni") {
			t.Errorf("%s is still %s", what, version)
		}
	}
	t.Logf("running versions: %v, then %v", older, r.RunningVersions(t))
	const count = "SELECT count(*) FROM upgraded"
	harness.AwaitAnswer(t, r.AwaitStandbyLeader(t, "milan"), "app", count, harness.InApp(t, r.Sides["paris"].Leader(t),
		count))
	r.Run(t, "rolling-upgrade.yml", "--output", "json").WantUnchanged(t, r.HostCount())
	r.CheckFollows(t, "milan", "paris")
}

func removeStandbyLeader(t *testing.T, r *regionlab.Regions) {
	w, departs, milan := r.StartWriting(t, "removed"), r.AwaitStandbyLeader(t, "milan"), r.Sides["milan"]
	r.Run(t, "remove-node.yml", "-e", "host="+departs.Name).Want(t, 0)
	w.Finish(t, "a host of the standby is removed", time.Second)
	milan.Hosts = slices.DeleteFunc(milan.Hosts, func(h *lab.Host) bool { return h == departs })
	const count = "SELECT count(*) FROM removed"
	harness.AwaitAnswer(t, r.AwaitStandbyLeader(t, "milan"), "app", count, harness.InApp(t, r.Sides["paris"].Leader(t),
		count))
}
