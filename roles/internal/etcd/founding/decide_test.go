package founding

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/etcd/etcdtest"
)

func listWithout(list []api.Member, name string) []api.Member {
	var rest []api.Member
	for _, l := range list {
		if l.Name != name {
			rest = append(rest, l)
		}
	}
	return rest
}

const (
	all    = "db1=http://10.0.0.1:2380,db2=http://10.0.0.2:2380,db3=http://10.0.0.3:2380"
	firsts = "db1=http://10.0.0.1:2380,db2=http://10.0.0.2:2380"
)

func TestDecide(t *testing.T) {
	empty := Evidence{Condition: noData, announcement: announcement{Founders: all}}
	healthy := func(l []api.Member) Evidence { return Evidence{Condition: Healthy, ClusterID: "c1", Listed: l} }
	forming := Evidence{Condition: Forming, ClusterID: "c1", Listed: etcdtest.Three()}
	for name, c := range map[string]struct {
		q       Question // of db1
		db2     Evidence
		db3     Evidence
		want    Verdict
		members string
		why     string
	}{
		"nobody was asked yet": {want: wait, why: "db2 did not report"},
		"one is silent":        {db2: empty, want: wait, why: "db3 did not report whether it has data (not queried yet)"},
		"one is silent to the end": {q: Question{timedOut: true}, db2: empty,
			db3: Evidence{why: "connection refused"}, want: refuse, why: "db3 did not report whether it has data (connection " +
				"refused)"},
		"one has failed in this run": {q: Question{Failed: []string{"db3"}}, db2: empty,
			db3: Evidence{why: "connection refused"}, want: refuse, why: "db3 did not report whether it has data (connection " +
				"refused)"},
		"one has failed, but named": {q: Question{Failed: []string{"db3"}, Without: []string{"db3"}},
			db2: Evidence{Condition: noData, announcement: announcement{Founders: all}}, want: wait,
			why: "db2 has a different member list"},
		"one has failed and answers": {q: Question{Failed: []string{"db3"}}, db2: Evidence{why: "connection refused"},
			db3: empty, want: wait, why: "db2 did not report"},
		"all without data": {db2: empty, db3: empty, want: Found, members: all},
		"one is silent, but named": {q: Question{Without: []string{"db3"}}, db2: Evidence{Condition: noData,
			announcement: announcement{Founders: firsts}}, want: Found, members: firsts},
		"named, and peers disagree": {q: Question{Without: []string{"db3"}}, db2: empty, want: wait,
			why: "db2 has a different member list"},
		"it is named itself": {q: Question{Without: []string{"db1"}}, db2: Evidence{Condition: noData,
			announcement: announcement{Founders: "db2=http://10.0.0.2:2380,db3=http://10.0.0.3:2380"}},
			db3: Evidence{Condition: noData,
				announcement: announcement{Founders: "db2=http://10.0.0.2:2380,db3=http://10.0.0.3:2380"}}, want: wait,
			why: "bootstrap_without names db1 itself"},
		"own record, data gone": {q: Question{Record: "c1"}, db2: empty, db3: empty, want: refuse,
			why: "db1 was a member of etcd cluster c1"},
		"a peer's record": {db2: empty, db3: Evidence{Condition: noData, announcement: announcement{Founders: all,
			Record: "c1"}}, want: refuse, why: "db3 was a member of etcd cluster c1"},
		"a database with data": {q: Question{Databases: []string{"db1"}}, db2: empty, db3: empty, want: refuse,
			why: "run `pgrun rebuild-etcd.yml`"},
		"a peer's database": {db2: empty, db3: Evidence{Condition: noData, announcement: announcement{Founders: all,
			KnowsDatabase: true}}, want: refuse, why: "run `pgrun rebuild-etcd.yml`"},
		"a database, and forming": {q: Question{Databases: []string{"db1"}}, db2: forming, want: refuse,
			why: "run `pgrun rebuild-etcd.yml`"},
		"a database, and a quorum": {q: Question{Databases: []string{"db1"}},
			db2: healthy(etcdtest.Three("db1", "db2", "db3")), want: Replace},
		"no quorum": {db2: Evidence{Condition: NoQuorum, ClusterID: "c1", Listed: etcdtest.Three("db1",
			"db2", "db3")}, db3: empty, want: wait, why: "db2 has data and no quorum"},
		"no quorum to the end": {q: Question{timedOut: true}, db2: Evidence{Condition: NoQuorum, ClusterID: "c1"},
			db3: empty, want: refuse, why: "db2 has data and no quorum"},
		"no quorum, and named": {q: Question{Without: []string{"db2"}}, db2: Evidence{Condition: NoQuorum, ClusterID: "c1"},
			db3: Evidence{Condition: noData,
				announcement: announcement{Founders: "db1=http://10.0.0.1:2380,db3=http://10.0.0.3:2380"}}, want: wait,
			why: "db2 has data and no quorum"},
		"foreign": {q: Question{timedOut: true}, db2: Evidence{Condition: foreign,
			why: "status 500"}, db3: empty, want: refuse, why: "db2 is not etcd (status 500)"},
		"forming":             {db2: forming, want: Found, members: all},
		"forming, own record": {q: Question{Record: "c1"}, db2: forming, want: refuse, why: "db1 was a member"},
		"forming beside data": {db2: forming, db3: Evidence{Condition: NoQuorum, ClusterID: "c1"}, want: wait,
			why: "db3 has data and no quorum"},
		"forming with strangers": {db2: Evidence{Condition: Forming, ClusterID: "c1", Listed: append(etcdtest.Three(),
			api.Member{ID: 9, Name: "x", PeerURLs: []string{"http://203.0.113.9:2380"}})}, want: refuse,
			why: "http://203.0.113.9:2380"},
		"forming without me": {db2: Evidence{Condition: Forming, ClusterID: "c1",
			Listed: listWithout(etcdtest.Three(), "db1")}, want: wait, why: "db2 is bootstrapping a cluster without db1"},
		"expected by a quorum": {db2: healthy(etcdtest.Three("db2", "db3")), db3: healthy(etcdtest.Three("db2", "db3")),
			want: Join, members: all},
		"expected, one is silent": {db2: healthy(etcdtest.Three("db2", "db3")), want: Join, members: all},
		"added, its name not known": {db2: healthy(append(listWithout(etcdtest.Three("db2", "db3"), "db1"),
			api.Member{ID: 9, PeerURLs: []string{"http://10.0.0.1:2380"}, Learner: true})), want: Join, members: all},
		"known, but its data is gone": {db2: healthy(etcdtest.Three("db1", "db2", "db3")), want: Replace,
			why: "its data is gone"},
		"own record, data gone, alive": {q: Question{Record: "c1"}, db2: healthy(etcdtest.Three("db1", "db2", "db3")),
			want: Replace, why: "its data is gone"},
		"not known": {db2: healthy(listWithout(etcdtest.Three("db2", "db3"), "db1")), want: Replace,
			why: "does not list db1 yet"},
		"record of another cluster": {q: Question{Record: "c0"}, db2: healthy(etcdtest.Three("db2", "db3")),
			want: refuse, why: "db1 (according to its membership record) belongs to cluster c0, but db2 belongs to cluster c1"},
		"two clusters": {db2: healthy(etcdtest.Three()), db3: Evidence{Condition: Healthy,
			ClusterID: "c2"}, want: refuse, why: "two etcd clusters"},
		"an extra member that never began": {db2: healthy(append(etcdtest.Three("db2", "db3"), api.Member{ID: 0xabc,
			PeerURLs: []string{"http://10.9.9.9:2380"}})), want: refuse, why: "etcdctl member remove abc"},
	} {
		t.Run(name, func(t *testing.T) {
			q := c.q
			q.Members, q.Me = threeMembers(), threeMembers()[0]
			q.evidence = map[string]Evidence{"db2": c.db2, "db3": c.db3}
			got := decideStart(q)
			if got.Verdict != c.want || !strings.Contains(got.Why, c.why) {
				t.Errorf("verdict %d (%s), want %d (%s)", got.Verdict, got.Why, c.want, c.why)
			}
			if c.members != "" && got.InitialCluster != c.members {
				t.Errorf("members %s, want %s", got.InitialCluster, c.members)
			}
		})
	}
}

func TestSoleMemberBootstrapsAtOnce(t *testing.T) {
	alone := threeMembers()[:1]
	if got := decideStart(Question{Me: alone[0], Members: alone}); got.Verdict != Found {
		t.Errorf("verdict %d (%s)", got.Verdict, got.Why)
	}
	if got := decideStart(Question{Me: alone[0], Members: alone, Record: "c1"}); got.Verdict != refuse {
		t.Errorf("with a record: verdict %d (%s)", got.Verdict, got.Why)
	}
}

// Two members without data must never bootstrap different clusters, whatever each sees of the third member.
func TestDecideNeverBootstrapsTwoClusters(t *testing.T) {
	third := []Evidence{
		{}, {Condition: noData, announcement: announcement{Founders: all}}, {Condition: noData,
			announcement: announcement{Founders: firsts}}, {Condition: foreign},
		{Condition: Forming, ClusterID: "c1", Listed: etcdtest.Three()},
		{Condition: NoQuorum, ClusterID: "c1", Listed: etcdtest.Three("db1", "db2", "db3")},
		{Condition: Healthy, ClusterID: "c1", Listed: etcdtest.Three("db3")},
	}
	empty := Evidence{Condition: noData, announcement: announcement{Founders: all}}
	for _, a := range third {
		for _, b := range third {
			one := decideStart(Question{Me: threeMembers()[0], Members: threeMembers(),
				evidence: map[string]Evidence{"db2": empty, "db3": a}})
			two := decideStart(Question{Me: threeMembers()[1], Members: threeMembers(),
				evidence: map[string]Evidence{"db1": empty, "db3": b}})
			if one.Verdict == Found && two.Verdict == Found && one.InitialCluster != two.InitialCluster {
				t.Errorf("db1 founds %s and db2 %s", one.InitialCluster, two.InitialCluster)
			}
		}
	}
}
