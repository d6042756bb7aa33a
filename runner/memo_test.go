package runner

import (
	"strconv"
	"testing"
)

func TestPeersAreSearchedOnceForEachKey(t *testing.T) {
	type length int
	var all []Peer
	for i := range 100 {
		all = append(all, Peer{Name: strconv.Itoa(i)})
	}
	memo, looks := &Memo{}, 0
	for _, host := range all {
		v := NewView("main", host, all, nil, nil)
		v.Memo = memo
		others := Unlike(v, length(len(host.Name)), func(p Peer) bool {
			looks++
			return len(p.Name) != len(host.Name)
		})
		if len(others) != 10 || len(others[0].Name) == len(host.Name) {
			t.Fatalf("%s: %v", host.Name, others)
		}
	}
	if looks != 20+10 {
		t.Errorf("%d looks", looks)
	}
}
