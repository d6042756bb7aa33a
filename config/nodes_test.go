package config_test

import (
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

func TestMerge(t *testing.T) {
	for _, c := range []struct{ under, over, want string }{
		{"{a: {b: 1, c: 2}, d: 1}", "{a: {c: 3, e: 4}}", "a: {b: 1, c: 3, e: 4}\nd: 1\n"},
		{"{a: [1, 2]}", "{a: [3]}", "a: [3]\n"},
		{"{a: {b: 1}}", "{a: null}", "a: null\n"},
		{"{a: null}", "{a: {b: 1}}", "a: {b: 1}\n"},
		{"{a: 1}", "{}", "a: 1\n"},
		{"{}", "{a: 1}", "a: 1\n"},
		{"{a: {}}", "{a: {b: {c: 1}}}", "a: {b: {c: 1}}\n"},
	} {
		var files config.Files
		var problems config.Problems
		under := files.Parse("u.yml", []byte(c.under), &problems)
		over := files.Parse("o.yml", []byte(c.over), &problems)
		var got, want any
		config.Decode(&files, yamlnode.Merger{}.Merge(under, over), &got, "", &problems)
		config.Decode(&files, files.Parse("w.yml", []byte(c.want), &problems), &want, "", &problems)
		if err := problems.Err(); err != nil {
			t.Fatal(err)
		}
		if !equal(got, want) {
			t.Errorf("%s + %s = %v, want %v", c.under, c.over, got, want)
		}
	}
}

func TestPositionsSurviveMerging(t *testing.T) {
	var files config.Files
	var problems config.Problems
	under := files.Parse("group_vars/all.yml", []byte("patroni:\n  ttl: 30\n  more: {x: 1}\n"), &problems)
	over := files.Parse("host_vars/db1.yml", []byte("\npatroni:\n  loop_wait: 10\n  more:\n    y: 2\n"), &problems)
	merged := yamlnode.Merger{}.Merge(under, over)
	for path, want := range map[string]string{
		"patroni.ttl":        "group_vars/all.yml:2:8",
		"patroni.loop_wait":  "host_vars/db1.yml:3:14",
		"patroni.more.x":     "group_vars/all.yml:3:13",
		"patroni.more.y":     "host_vars/db1.yml:5:8",
		"patroni.missing.z":  "group_vars/all.yml:2:3",
		"patroni.more[0].zz": "group_vars/all.yml:3:10",
	} {
		if got := files.Pos(yamlnode.Find(merged, path)).String(); got != want {
			t.Errorf("%s is at %s, want %s", path, got, want)
		}
	}
}

// Hosts with the same inputs share the merged result.
func TestMergerRemembers(t *testing.T) {
	var files config.Files
	var problems config.Problems
	group := files.Parse("group.yml", []byte("patroni: {ttl: 30}"), &problems)
	extra := files.Parse("extra.yml", []byte("patroni: {loop_wait: 10}"), &problems)
	merger := yamlnode.Merger{}
	_, first := yamlnode.Get(merger.Merge(group, extra), "patroni")
	db1 := files.Parse("db1.yml", []byte("address: 10.0.0.11"), &problems)
	if _, second := yamlnode.Get(merger.Merge(merger.Merge(group, db1), extra), "patroni"); first != second {
		t.Error("the same section was merged twice")
	}
}

func TestFindLongestKey(t *testing.T) {
	var files config.Files
	var problems config.Problems
	n := files.Parse("f.yml", []byte("parameters:\n  pg_stat: 1\n  pg_stat.max: 2\n  list: [{a.b: 3}]\n"), &problems)
	for path, want := range map[string]string{"parameters.pg_stat.max": "2", "parameters.pg_stat": "1", "parameters.list[0].a.b": "3"} {
		if got := yamlnode.Find(n, path).Value; got != want {
			t.Errorf("%s is %s, want %s", path, got, want)
		}
	}
}
