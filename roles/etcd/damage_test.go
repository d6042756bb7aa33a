package etcd

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Advice to start a member with damaged data went in a circle.
func TestStatusOfAMemberThatExits(t *testing.T) {
	const crc = `"msg":"failed to read WAL, cannot be repaired","error":"walpb: crc mismatch"`
	for name, c := range map[string]struct {
		logged, want string
		alone        bool
	}{
		"damaged": {logged: crc, want: "logged: failed to read WAL, cannot be repaired: walpb: crc mismatch: to set " +
			"the damaged data aside, which the quorum of the other members allows, " +
			"run `sudo systemctl stop etcd && sudo mv "},
		"the last copy": {logged: crc, alone: true, want: "otherwise, run `pgrun rebuild-etcd.yml`"},
		"overwritten pages": {logged: `"msg":"assertion failed: Page expected to be: 2, but self identifies as 77"`,
			alone: true, want: "etcd has no quorum, and its data is damaged"},
		"a full disk": {logged: `"msg":"failed to save WAL","error":"no space left on device"`,
			want: "logged: failed to save WAL: no space left on device: to start it, run `pgrun site.yml`"},
		"of root": {logged: `"msg":"failed to open database","error":"open DATA/member/snap/db: permission denied"`,
			want: "run `sudo chown -R etcd: "},
	} {
		s, in := threeHealthy("db3"), newInventory("")
		h := asMember(t, s, "")
		s.Member("db3").Up, s.Member("db2").Up, s.Member("db1").Up = false, !c.alone, !c.alone
		o := in.Observer(t, "db3", Name, h)
		h.SetUnit(modules.Unit{Name: unit, LoadState: "loaded", ActiveState: "failed"})
		h.Say(`{"level":"fatal",`+strings.Replace(c.logged, "DATA", newMember(New().(*Role), o.View).data, 1)+"}\n"+
			"etcd.service: Failed with result 'exit-code'.\n", "journalctl")
		found := runner.AllFindings(in.Action(t, "db3", Name, "status").Show(t.Context(), o))
		if len(found) == 0 || !strings.Contains(found[0].String(), c.want) || found[len(found)-1].Kind != runner.FaultDown {
			t.Errorf("%s: %+v", name, found)
		}
	}
}
