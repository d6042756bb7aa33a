package failover

import (
	"reflect"
	"testing"

	"github.com/pgrun/pgrun/internal/hostcmd/failover/rules"
)

func TestParseSync(t *testing.T) {
	for text, want := range map[string]rules.Sync{
		twoVoters:                              {Leader: "l", Voters: []string{"a", "b"}, Quorum: 1},
		`{"leader":"l","sync_standby":"a, b"}`: {Leader: "l", Voters: []string{"a", "b"}}, // Patroni 3
		lAlone:                                 {Leader: "l"},
		`{"leader":null,"sync_standby":null}`:  {},
		"damaged":                              {},
		"":                                     {},
	} {
		if got := parseSync([]byte(text)); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, want %+v", text, got, want)
		}
	}
}

func TestFormatSyncKeepsPatronisValue(t *testing.T) {
	for _, text := range []string{twoVoters, voterA, lAlone} {
		if got := formatSync(parseSync([]byte(text))); string(got) != text {
			t.Errorf("got %s, want %s", got, text)
		}
	}
}

// A newer /sync would mean that the term's leader has written it.
func TestAHandoverRewritesSyncAndKeepsItsAge(t *testing.T) {
	for _, isSyncNewer := range []bool{true, false} {
		f := newFakeCluster(t, modeQuorum, twoVoters)
		if !isSyncNewer {
			f.put(termKey, `{"format":1,"leader":"l"}`)
		}
		before := f.read()
		if isWritten, err := f.member("a").handOver(t.Context(), before, "a", handover{Reason: ReasonSilent}); !isWritten {
			t.Fatal(err)
		}
		after := f.read()
		if after.holder != "a" || after.keys[syncKey].Revision != after.tenure() || after.release().From != "l" ||
			!reflect.DeepEqual(after.State, before.State) {
			t.Errorf("before: %+v\nafter: %+v", before, after)
		}
		if isWritten, _ := f.member("b").handOver(t.Context(), before, "b", handover{}); isWritten {
			t.Error("the key was handed over twice")
		}
	}
}
