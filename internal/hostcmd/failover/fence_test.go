package failover

import (
	"os"
	"testing"
)

func TestAReplicaMayFollowOnlyAHolderThatIsNotSuperseded(t *testing.T) {
	const toL, toA = "primary_conninfo = 'user=r host=l port=5432'", "primary_conninfo = 'user=r host=a port=5432'"
	for name, c := range map[string]struct {
		holder, setting string
		want            bool
	}{
		"the holder":                          {"a", toA, true},
		"nobody":                              {"l", "", true},
		"a former holder, from a stale cache": {"a", toL, false},
		"a former leader with the key":        {"l", toL, false},
	} {
		f := newFakeCluster(t, modeQuorum, twoVoters)
		f.put(membersPrefix+"l", `{"conn_url":"postgres://l:5432/postgres","role":"primary","timeline":1}`)
		f.put(membersPrefix+"a", `{"conn_url":"postgres://a:5432/postgres","role":"primary","timeline":2}`)
		f.put(termKey, `{"format":1,"leader":"a","former":"l","ended":1,"fenced":1}`)
		f.put(leaderKey, c.holder)
		b := f.member("b")
		if err := os.WriteFile(b.PostgreSQL.DataDir+"/postgresql.conf", []byte("#\n"+c.setting+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := b.mayFollow(f.read()); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestACandidateStreamsOnlyFromTheLastLeader(t *testing.T) {
	const head, tail = "synchronous_standby_names = 'ANY 1 (a,l)'\n", "primary_slot_name = 'b'\n"
	for upstream, isKept := range map[string]bool{"a": true, "l": false} {
		f := newFakeCluster(t, modeQuorum, twoVoters)
		f.put(membersPrefix+"l", `{"conn_url":"postgres://l:5432/postgres","role":"primary","timeline":1}`)
		f.put(membersPrefix+"a", `{"conn_url":"postgres://a:5432/postgres","role":"primary","timeline":2}`)
		f.put(termKey, `{"format":1,"leader":"a","former":"l","ended":1,"fenced":1}`)
		b, text := f.member("b"), head+"primary_conninfo = 'user=r host="+upstream+" port=5432'\n"+tail
		if err := os.WriteFile(b.serverConfig(), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := b.dropUpstream(f.read()); err != nil {
			t.Fatal(err)
		}
		if !isKept {
			text = head + tail
		}
		if got, _ := os.ReadFile(b.serverConfig()); string(got) != text {
			t.Errorf("streaming from %s:\n%s", upstream, got)
		}
	}
}
