package pgbackrest

import (
	"testing"

	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
)

func TestSharedBackupsMustBeTheClustersOwn(t *testing.T) {
	has, err := repo.Parse([]byte(`[{"db": [{"id": 1, "repo-key": 1, "system-id": 7}],
		"archive": [{"database": {"id": 1, "repo-key": 1}, "max": "0000000A0000000000000005"}]}]`))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		data controldata.Control
		own  bool
	}{
		{controldata.Control{System: "7", Timeline: 10}, true},
		{controldata.Control{System: "7", Timeline: 9, MinRecoveryTimeline: 10}, true},
		{controldata.Control{System: "7", Timeline: 9}, false},
		{controldata.Control{System: "8", Timeline: 10}, false},
	} {
		if err := compareArchive(has, 1, c.data); (err == nil) != c.own {
			t.Errorf("%+v: %v", c.data, err)
		}
	}
}
