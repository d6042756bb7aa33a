package etcd

import (
	"encoding/json"
	"testing"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner/roletest"
)

func TestMemberReportsWhetherItTrustsTheCA(t *testing.T) {
	own, key := newCA(t)
	other, _ := newCA(t)
	c, h := inventoryWithCA(own, key), bareHost("3.5.16-4")
	check := func(trusted, want string) {
		t.Helper()
		h.Put(pki.AuthorityPath, trusted)
		status, err := roletest.Answer(t, c, Name, queries.TrustsCA, c.Observer(t, "db1", Name, h))
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := json.Marshal(status); string(got) != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	check(other, "null")
	h.Put(walPath, walHead(1, 0xc1))
	check(other, "false")
	check(other+own, "true")
}
