package objects

import (
	"testing"

	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

func TestASchemaIsNotTransferredToASuperuser(t *testing.T) {
	h := fake.New()
	h.Say(`{"owner":"app","promotion":true}`, "/bin/psql")
	v := &catalogCache{Server: Fixtures.Server, live: &liveCluster{Databases: map[string]*liveDatabase{"app": {}}}}
	for _, owner := range []string{"", pgusers.Superuser} {
		change, err := Schema{Name: "extensions", Owner: owner}.ensureStep(v, Database{Name: "app"}).Check(t.Context(), h)
		if change != nil || runner.IsRefused(err) != (owner != "") {
			t.Errorf("owner %q: %+v, %v", owner, change, err)
		}
	}
}
