package report

import (
	"fmt"
	"slices"
	"testing"
)

func numberedHosts(format string, from, to int) []string {
	var hosts []string
	for i := from; i <= to; i++ {
		hosts = append(hosts, fmt.Sprintf(format, i))
	}
	return hosts
}

func TestNamesOfHosts(t *testing.T) {
	for _, c := range []struct {
		want  string
		hosts []string
	}{
		{"db1", []string{"db1"}},
		{"db1 db2 db3", []string{"db3", "db1", "db2"}},
		{"db[1:100]", numberedHosts("db%d", 1, 100)},
		{"db[01:20]", numberedHosts("db%02d", 1, 20)},
		{"db[1:36] db[38:100]", slices.Concat(numberedHosts("db%d", 38, 100), numberedHosts("db%d", 1, 36))},
		{"ip-10-0-0-[9:12].eu.internal", numberedHosts("ip-10-0-0-%d.eu.internal", 9, 12)},
		{"db[1:3].a lb[1:2].a", slices.Concat(numberedHosts("db%d.a", 1, 3), numberedHosts("lb%d.a", 1, 2))},
		{"a1.example.com and 2 more", []string{"a1.example.com", "b1.example.com", "c1.example.com"}},
		{"db[1:9] and 5 more", append(numberedHosts("db%d", 1, 9), "lb1", "the-monitor-of-all", "x1", "y1", "z1")},
		{"a-name-that-is-longer-than-thirty-columns-1 and 1 more", []string{"a-name-that-is-longer-than-thirty-columns-1", "zz"}},
	} {
		if got := formatHosts(c.hosts); got != c.want {
			t.Errorf("%v: got %q, want %q", c.hosts[0], got, c.want)
		}
	}
}

func FuzzNames(f *testing.F) {
	f.Add("db1", "db2")
	f.Add("1", "a")
	f.Add("ü1", "0ü")
	f.Fuzz(func(t *testing.T, a, b string) {
		if formatHosts([]string{a, b, a + "1", b + "2"}) != formatHosts([]string{b + "2", a + "1", b, a}) {
			t.Errorf("%q, %q: the order of the hosts counts", a, b)
		}
	})
}
