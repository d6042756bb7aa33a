package etcd

import (
	"fmt"
	"testing"

	"github.com/pgrun/pgrun/internal/consult"
	"github.com/pgrun/pgrun/roles/pki"
)

func TestMemberReportsWhetherItTrustsTheCA(t *testing.T) {
	own, key := newCA(t)
	other, _ := newCA(t)
	c, h := inventoryWithCA(own, key), bareHost("3.5.16-4")
	check := func(trusted, want string) {
		t.Helper()
		h.Put(pki.AuthorityPath, trusted)
		status, err := c.Action(t, "db1", Name, consult.TrustsCA).Show(t.Context(), c.Observer(t, "db1", Name, h))
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(status.Facts); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	check(other, "[]")
	h.Put(walPath, walHead(1, 0xc1))
	check(other, "[{trusts-ca false}]")
	check(other+own, "[{trusts-ca true}]")
}
