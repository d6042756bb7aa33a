package rebuildetcd

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/runner"
)

// at returns a member whose timeline n+1 has branched off timeline n at forks[n-1].
func at(host string, last wal.LSN, forks ...wal.LSN) position {
	p := position{Host: host, System: "7", Last: last, History: wal.History{Timeline: len(forks) + 1}}
	for i, end := range forks {
		p.History.Ancestors = append(p.History.Ancestors, wal.Ancestor{Timeline: i + 1, End: end})
	}
	return p
}

func TestChooseLeader(t *testing.T) {
	primary, preferred, delayed, foreign := at("db3", 50), at("db2", 50), at("db2", 50), at("db2", 10)
	primary.WasPrimary, preferred.Priority, delayed.Obstacle, foreign.System = true, 2, "it has the tag nofailover", "8"
	sibling := at("db2", 60, 40)
	sibling.History.Timeline = 3
	for name, c := range map[string]struct {
		members       []position
		without       string
		want, refusal string
	}{
		"the most WAL":           {members: []position{at("db1", 10), at("db2", 30), at("db3", 20)}, want: "db2"},
		"ahead of the primary":   {members: []position{at("db1", 60), primary}, want: "db1"},
		"a tie with the primary": {members: []position{at("db1", 50), preferred, primary}, want: "db3"},
		"a tie of replicas":      {members: []position{at("db1", 50), preferred}, want: "db2"},
		"a later timeline":       {members: []position{at("db1", 39), at("db2", 40, 40)}, want: "db2"},
		"an empty member":        {members: []position{{Host: "db1"}, at("db2", 5)}, want: "db2"},
		"no data at all":         {members: []position{{Host: "db1"}}},
		"nofailover in a tie":    {members: []position{delayed, at("db3", 50)}, want: "db3"},
		"nofailover ahead":       {members: []position{at("db1", 49), delayed}, refusal: "-e without=db2`"},
		"nofailover alone":       {members: []position{delayed}, refusal: "no member can become the leader"},
		"past the fork":          {members: []position{at("db1", 40), at("db2", 45, 40)}, refusal: "-e without=db1`"},
		"or the old timeline":    {members: []position{at("db1", 90), at("db2", 45, 40)}, refusal: "-e without=db2`"},
		"given up":               {members: []position{at("db1", 90), at("db2", 45, 40)}, without: "db1", want: "db2"},
		"all given up":           {members: []position{at("db1", 90)}, without: "db1", refusal: "names every member"},
		"one number twice":       {members: []position{at("db1", 90, 30), at("db2", 45, 40)}, refusal: "WAL of all others"},
		"two promotions":         {members: []position{at("db1", 45, 40), sibling}, refusal: "WAL of all others"},
		"an early target":        {members: []position{at("db1", 30), at("db2", 99, 40, 20)}, refusal: "-e without=db1`"},
		"another system":         {members: []position{at("db1", 90), foreign}, refusal: "another database system (8)"},
		"earlier names stay": {members: []position{at("db1", 49), delayed}, without: "db3",
			refusal: "-e without=db2,db3`"},
	} {
		got, err := chooseLeader(c.members, strings.Fields(c.without))
		isRefused := runner.IsRefused(err) && strings.Contains(err.Error(), c.refusal)
		if got.Host != c.want || (c.refusal == "" && err != nil) || (c.refusal != "" && !isRefused) {
			t.Errorf("%s: got %q, %v; want %q, %q", name, got.Host, err, c.want, c.refusal)
		}
	}
}

func TestWithoutPause(t *testing.T) {
	got, err := withoutPause([]byte(`{"pause":true,"pgrun_stopped_leader":"db1","pgrun":{"epoch":1799118118},"ttl":20}`))
	if want := `{"pgrun":{"epoch":1799118118},"ttl":20}`; err != nil || got != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

func TestReplaceEtcdHosts(t *testing.T) {
	const file = "# Written by pgrun.\nscope: orders\netcd3:\n    hosts:\n        - HOST\n    protocol: https\n# a mark\n"
	got, err := replaceEtcdHosts([]byte(strings.Replace(file, "HOST", "10.0.0.1:2379", 1)), []string{"10.0.0.9:2379"})
	if want := strings.Replace(file, "HOST", "10.0.0.9:2379", 1); err != nil || string(got) != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
