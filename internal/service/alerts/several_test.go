package alerts_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/service/alerts"
)

var (
	aggregates = regexp.MustCompile(`\b(?:sum|min|max|count|avg|on)\b(?: by)? ?\((\w*)`)
	ofBackups  = regexp.MustCompile(`pgrun_backup_\w+(?:\{cluster="(\w+)")?`)
)

// A rule is for one cluster and reads only its backups, or it keeps the label wherever it joins metrics.
func TestClustersStayApart(t *testing.T) {
	seen := map[string]bool{}
	for _, a := range alerts.Of(
		alerts.Cluster{Name: "orders", Backed: true, BackupMaxAge: time.Hour, BackupHosts: []string{"bk1"}},
		alerts.Cluster{Name: "stock", Backed: true, BackupMaxAge: 2 * time.Hour, Shared: []alerts.Shared{{Hosts: []string{"lb1"}}}},
	) {
		rule, cluster := fmt.Sprint(a.Name, a.Labels), a.Labels["cluster"]
		if seen[rule] || cluster != "" && !strings.Contains(a.Expression, `cluster="`+cluster+`"`) {
			t.Errorf("%s is there twice, or is about any cluster: %s", rule, a.Expression)
		}
		seen[rule] = true
		for _, found := range ofBackups.FindAllStringSubmatch(a.Expression, -1) {
			if cluster == "" || found[1] != cluster {
				t.Errorf("%s reads %s", rule, found[0])
			}
		}
		for _, found := range aggregates.FindAllStringSubmatch(a.Expression, -1) {
			if cluster == "" && found[1] != "cluster" {
				t.Errorf("%s mixes clusters in %s", rule, found[0])
			}
		}
	}
	for _, i := range alerts.Inhibitions() {
		if !slices.Contains(i.Equal, "cluster") {
			t.Errorf("%s inhibits the alerts of other clusters", i.Source)
		}
	}
}
