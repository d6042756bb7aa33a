package haproxy

import (
	"slices"
	"testing"
)

// What HAProxy 2.6 answers on /;csv, cut short.
const page26 = `# pxname,svname,qcur,qmax,slim,status,weight,desc,check_status
writes,FRONTEND,,,2000,OPEN,,,
writes,db1,0,0,,UP 2/3,1,,* L7OK
writes,db2,0,0,,DOWN 1/3,1,"Not ""Found"", really",L7STS
writes,db3,0,0,,DOWN,1,,L4CON
writes,BACKEND,0,0,200,UP,1,,
replicas,FRONTEND,,,2000,OPEN,,,
replicas,db2,0,0,,UP,1,,L7OK
statistics,FRONTEND,,,100,OPEN,,,
`

func TestServerStates(t *testing.T) {
	got, err := serverStates([]byte(page26), "writes")
	want := []serverState{{"db1", "UP 2/3", "* L7OK"}, {"db2", "DOWN 1/3", "L7STS"}, {"db3", "DOWN", "L4CON"}}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("states are %v, %v, want %v", got, err, want)
	}
	for _, text := range []string{"", "# pxname,svname\nwrites,db1\n", "# pxname,svname,status,check_status\nwrites,db1,UP,L7OK\n", "<html>"} {
		if _, err := serverStates([]byte(text), "writes"); err == nil {
			t.Errorf("%q is taken for statistics", text)
		}
	}
}

// A compromised HAProxy must not control what operators paste.
func TestNamesThatPgrunDidNotWriteAreNoServers(t *testing.T) {
	lines, err := statisticsLines([]byte(page26 + "writes,db1\"; reboot,0,0,,MAINT,1,,\n`reboot`,db1,0,0,,MAINT,1,,\nreplicas,db1:leader,0,0,,MAINT,1,,\n"))
	if err != nil || len(lines) != 9 || lines[8].server != "db1:leader" {
		t.Errorf("%v, %v", lines, err)
	}
}

// If all servers are down, their checks fail one after another, and for a moment one unchecked server still counts as
// up.
func TestOneServerCountsOnlyWhenAllWereChecked(t *testing.T) {
	for _, c := range []struct {
		name   string
		states []serverState
		want   string
	}{
		{"one leads", []serverState{{"db1", "UP", "L7OK"}, {"db2", "DOWN", "L7STS"}}, ""},
		{"a check is under way", []serverState{{"db1", "UP", "* L7OK"}, {"db2", "DOWN", "* L7STS"}}, ""},
		{"just started", []serverState{{"db1", "UP", "INI"}, {"db2", "UP", "INI"}},
			"HAProxy has not checked db1, db2 since it started"},
		{"one is left", []serverState{{"db1", "DOWN", "L4CON"}, {"db2", "UP", "* INI"}},
			"HAProxy has not checked db2 since it started"},
		{"a leader beside one that was not asked", []serverState{{"db1", "UP", "L7OK"}, {"db2", "DOWN", "INI"}},
			"HAProxy has not checked db2 since it started"},
		{"one was taken out", []serverState{{"db1", "UP", "L7OK"}, {"db2", "MAINT", ""}}, ""},
		{"the leader was taken out", []serverState{{"db1", "MAINT", ""}, {"db2", "DOWN", "L7STS"}},
			"0 servers of the writes port are up, not 1 (db1 MAINT, db2 DOWN)"},
		{"none", []serverState{{"db1", "DOWN", "L4CON"}, {"db2", "DOWN", "L7STS"}},
			"0 servers of the writes port are up, not 1 (db1 DOWN, db2 DOWN)"},
		{"two", []serverState{{"db1", "UP", "L7OK"}, {"db2", "UP 1/2", "L7STS"}},
			"2 servers of the writes port are up, not 1 (db1 UP, db2 UP 1/2)"},
	} {
		if got := whyNotOneUp(c.states); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

func TestUp(t *testing.T) {
	for status, want := range map[string]bool{
		"UP": true, "UP 1/3": true, "DOWN": false, "DOWN 2/3": false, "MAINT": false, "no check": false, "UPPER": false,
	} {
		if got := (serverState{server: "db1", status: status}).isUp(); got != want {
			t.Errorf("%s is up: %v", status, got)
		}
	}
}

func TestVersions(t *testing.T) {
	running, err := runningVersion([]byte("# HELP haproxy_process_build_info Build info\n" +
		"# TYPE haproxy_process_build_info gauge\n" +
		"haproxy_process_build_info{version=\"2.6.12-1+deb12u4\"} 1\n"))
	if err != nil || running != "2.6.12-1+deb12u4" {
		t.Errorf("running version is %q, %v", running, err)
	}
	for output, want := range map[string]string{
		"HAProxy version 2.6.12-1+deb12u4 2026/10/17 - https://haproxy.org/\nStatus: x\n": "2.6.12-1+deb12u4",
		"HA-Proxy version 2.4.22-0ubuntu0.22.04.3 2023/12/04 - https://haproxy.org/\n":    "2.4.22-0ubuntu0.22.04.3",
	} {
		if got, err := installedVersion([]byte(output)); err != nil || got != want {
			t.Errorf("installed version is %q, %v, want %q", got, err, want)
		}
	}
	if _, err := runningVersion([]byte("haproxy_up 1\n")); err == nil {
		t.Error("metrics without a version give one")
	}
	if _, err := installedVersion(nil); err == nil {
		t.Error("an empty output gives a version")
	}
}

func TestWritesShowPatronisCheck(t *testing.T) {
	const page = "# pxname,svname,slim,status,check_status\nwrites,db1,,UP,L7OK\nwrites,db2,,DOWN,L7STS\n" +
		"primary-db1,db1,,DOWN,L4CON\nprimary-db1,BACKEND,,DOWN,\nprimary-db2,db2,,UP,INI\n"
	got, err := serverStates([]byte(page), writes)
	if err != nil || len(got) != 2 || !got[0].isUp() || !got[0].lacksResponse() || got[1].isChecked() {
		t.Errorf("%v, %v", got, err)
	}
}
