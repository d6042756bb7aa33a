package restore

import (
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

// Segment 5 is missing for a given number of checks.
func TestRefuseGap(t *testing.T) {
	var has repo.Stanza
	if err := json.Unmarshal([]byte(`{"archive":[{"id":"17-1","database":{"id":1,"repo-key":1}}],"db":[{"id":1,"repo-key":1,"system-id":7}],
		"backup":[{"label":"a","database":{"id":1,"repo-key":1},"archive":{"start":"000000010000000000000004"},"lsn":{"start":"0/4000028"}}]}`), &has); err != nil {
		t.Fatal(err)
	}
	for _, x := range []struct {
		target, value string
		looks         int
		want          string
	}{
		{"latest", "true", 0, ""}, {"latest", "true", 2, ""}, {"latest", "true", 9, "000000010000000000000005"},
		{"latest", "incomplete", 9, ""},
		{"time", "2026-11-20T10:00:30Z", 9, ""}, {"time", "2026-11-20T10:05:00Z", 0, ""},
		{"time", "2026-11-20T10:05:00Z", 9, "before 2026-11-20T10:00:00Z"},
		{"lsn", "0/7000000", 9, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := fake.New()
			h.Answer(func(c modules.Command) (string, error) {
				if c.Argv[len(c.Argv)-1] == "archive/orders/17-1" {
					return "0000000100000000\n", nil
				}
				files := `"000000010000000000000004-a":{"time":1795168800},"000000010000000000000006-a":{"time":1795168800}`
				if x.looks--; x.looks < 0 {
					files += `,"000000010000000000000005-a":{"time":1795168800}`
				}
				return "{" + files + "}", nil
			}, "pgbackrest", "repo-ls", "--stanza=orders", "--repo=1", "--io-timeout=3")
			target, err := targetOf(map[string]string{x.target: x.value})
			if err == nil {
				err = target.refuseGap(t.Context(), h, repo.Client{Stanza: "orders"}, has, has.Backups[0])
			}
			if (err == nil) != (x.want == "") ||
				err != nil && (!runner.IsRefused(err) || !strings.Contains(err.Error(), x.want)) {
				t.Errorf("%+v: %v", x, err)
			}
		})
	}
}
