package revision

import (
	"slices"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

func TestFormerHostsAreListed(t *testing.T) {
	record := Record{
		State: State{Values: map[string]Value{"groups.postgres": {Text: "[db1, db2]"}, "os.packages": {Text: "[db44]"}}},
		Log: Log{{Changes: []runner.KeyChange{
			{Key: "groups.etcd", Old: "[db1, etcd1]", New: "[db1]"}, {Key: "groups.balancers", New: "[lb1]"},
		}}},
	}
	if got := record.ListHosts(); !slices.Equal(got, []string{"db1", "db2", "etcd1"}) {
		t.Errorf("got %q", got)
	}
}
