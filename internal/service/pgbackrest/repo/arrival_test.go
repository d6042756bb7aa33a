package repo

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

// hostWithArchiver returns a host whose repository gets a segment every 30 s, from the 4th to the last.
func hostWithArchiver(began time.Time, last, dropped int) *fake.Host {
	h := fake.New()
	h.Put("/etc/pgbackrest/pgbackrest.conf", "repo1-path=/repo\n")
	newest := func() int { return min(last, 4+int(time.Since(began).Seconds())/30) }
	h.Answer(func(modules.Command) (string, error) {
		return fmt.Sprintf(`[{"archive":[{"id":"17-1","database":{"id":1,"repo-key":1},"max":"0000000100000000%08X"}],
"db":[{"id":1,"repo-key":1,"system-id":7}],"backup":[{"label":"20261221-010003F","database":{"id":1,"repo-key":1},
"archive":{"start":"000000010000000000000004"},"lsn":{"start":"0/4000028"}}]}]`, newest()), nil
	}, "pgbackrest", "info")
	h.Answer(func(c modules.Command) (string, error) {
		type file struct{ Size, Time int64 }
		files := map[string]file{}
		for i := 4; i <= newest(); i++ {
			if i != dropped {
				files[fmt.Sprintf("0000000100000000%08X-a.zst", i)] = file{9, began.Unix() + int64(i-4)*30}
			}
		}
		if !slices.Contains(c.Argv, "--output=json") {
			return strings.Join(slices.Collect(maps.Keys(files)), "\n"), nil
		}
		text, err := json.Marshal(files)
		return string(text), err
	}, "pgbackrest", "repo-ls")
	return h
}

func TestAwaitSegment(t *testing.T) {
	for name, x := range map[string]struct {
		last, dropped int
		want          string
		minutes       int
	}{
		"slow": {99, 0, "<nil>", 12}, "broken": {4, 0, "exited with 82", 0},
		"stops": {12, 0, "made no progress", 3}, "drops it": {99, 32, "made no progress", 13},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := AwaitSegment(t.Context(), hostWithArchiver(began.Add(-2*time.Minute), x.last, x.dropped), Client{},
				&modules.ExitError{Code: codeArchive, Stderr: "WAL segment 000000010000000000000020 was not archived before"})
			if !strings.Contains(fmt.Sprint(err), x.want) || int(time.Since(began).Minutes()) != x.minutes {
				t.Errorf("%s: %v after %s", name, err, time.Since(began))
			}
		})
	}
}
