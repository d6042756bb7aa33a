//go:build integration

package integration

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// TestRegionsMaintained has a monitor host on the standby's side, and newer packages for both.
func TestRegionsMaintained(t *testing.T) {
	t.Parallel()
	r := twoRegions(t, lab.Config{Name: "regions-maintained", Older: true}, "db1 db2 db3", "db4 db5 db6 mon1")
	for _, h := range r.Databases() {
		must(t, h.PublishPatroni(t.Context())) // a pair needs Patroni 4
	}
	r.steps(t, regionStep{"monitored", (*regions).monitored}, regionStep{"upgraded", (*regions).upgraded},
		regionStep{"a host is removed", (*regions).hostRemoved})
}

// monitored cuts the link, and waits for the alert. TestRunbooks shows that alerts fire after their wait.
func (r *regions) monitored(t *testing.T) {
	mon := prometheus{r.Host("mon1")}
	text := strings.Replace(string(read(t, r.Inventory())), "{db4: {},", "{mon1: {}, db4: {},", 1)
	write(t, r.Inventory(), text+fmt.Sprintf(`    monitor: {hosts: {mon1: {ansible_host: %s}}}
    monitored:
      children: {milan: {}, paris: {}}
      vars:
        pgmonitor:
          password: !file secrets/statistics
          scrape_interval: 5s
          evaluation_interval: 2s
          receivers: {webhook: {url: "http://127.0.0.1:9/"}}
`, mon.Address))
	r.site(t).want(t, 0)
	r.follows(t, "milan", "paris")
	w := r.write(t, "monitored")
	mon.fires(t, time.Minute)

	rule := strings.Fields("FORWARD -p tcp --dport 5432 -j REJECT --reject-with tcp-reset")
	must(t, r.Host("router").Iptables(t.Context(), append([]string{"-I"}, rule...)...))
	sql(t, r.sides["paris"].leader(t),
		"SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = 'standby_milan'")
	eventually(t, 2*time.Minute, func(ctx context.Context) error { return mon.standbyBehind(ctx, true) })
	must(t, r.Host("router").Iptables(t.Context(), append([]string{"-D"}, rule...)...))
	eventually(t, time.Minute, func(ctx context.Context) error { return mon.standbyBehind(ctx, false) })
	w.end(t, "the link is cut", time.Second)
}

func (p prometheus) standbyBehind(ctx context.Context, want bool) error {
	replies, err := p.ask(ctx, "query?query="+url.QueryEscape(`ALERTS{alertname="StandbyClusterBehind", cluster="milan"}`))
	if err != nil {
		return err
	}
	if is := len(replies[0].Data.Result) > 0; is != want {
		time.Sleep(time.Second) // the hosts need the cores
		return fmt.Errorf("StandbyClusterBehind is active: %t", is)
	}
	return nil
}

// upgraded takes the standby first, as docs/regions.md says.
func (r *regions) upgraded(t *testing.T) {
	older := r.versions(t)
	must(t, r.Publish(t.Context()))
	w := r.write(t, "upgraded")
	r.run(t, "rolling-upgrade.yml", "-l", "milan").want(t, 0)
	r.run(t, "rolling-upgrade.yml", "-l", "paris").want(t, 0)
	w.flows(t, time.Minute)
	w.end(t, "rolling upgrades of both sides", switchover)
	for what, version := range r.versions(t) {
		if version == older[what] && !strings.HasSuffix(what, "Patroni") {
			t.Errorf("%s is still %s", what, version)
		}
	}
	t.Logf("versions that run: %v, then %v", older, r.versions(t))
	const count = "SELECT count(*) FROM upgraded"
	answersSoon(t, r.standbyLeader(t, "milan"), "app", count, inApp(t, r.sides["paris"].leader(t), count))
	r.run(t, "rolling-upgrade.yml", "--output", "json").unchanged(t, r.count())
	r.follows(t, "milan", "paris")
}

// hostRemoved takes out the standby leader.
func (r *regions) hostRemoved(t *testing.T) {
	w, departs, milan := r.write(t, "removed"), r.standbyLeader(t, "milan"), r.sides["milan"]
	r.run(t, "remove-node.yml", "-e", "host="+departs.Name).want(t, 0)
	w.end(t, "a host of the standby is removed", time.Second)
	milan.Hosts = slices.DeleteFunc(milan.Hosts, func(h *lab.Host) bool { return h == departs })
	const count = "SELECT count(*) FROM removed"
	answersSoon(t, r.standbyLeader(t, "milan"), "app", count, inApp(t, r.sides["paris"].leader(t), count))
}
