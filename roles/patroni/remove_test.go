package patroni_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// The leader removes the key of a host that is gone, when it is no longer renewed.
// The others change nothing, and neither does a second run.
func TestForget(t *testing.T) {
	for name, c := range map[string]struct {
		host    string
		arrange func(*store)
		want    string // of the refusal
		warned  bool
	}{
		"stopped, its key is gone": {host: "db1", warned: true},
		"killed, its key runs out": {host: "db1", arrange: func(s *store) { s.put(membersKey+"db3", "", s.grant("30")) }, warned: true},
		"a key that no lease ends": {host: "db1", arrange: func(s *store) { s.put(membersKey+"db3", "", "") }, warned: true},
		"it runs":                  {host: "db1", arrange: func(s *store) { s.put(membersKey+"db3", `{"role":"replica","state":"running"}`, s.grant("3600")) }, want: "Patroni runs on db3 and renews its key in etcd (replica, running)"},
		"another leads":            {host: "db2"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, m := newStore(), newMachine(t, "db1")
				s.serve(m)
				m.serve("db1")
				if c.arrange != nil {
					c.arrange(s)
				}
				in := threeMembers(nil)
				in.Given = map[string]string{"host": "db3"}
				for turn := range 2 {
					target, steps := in.Target(t, c.host, "patroni", m, false)
					err := in.Action(t, c.host, "patroni", "forget").Do(t.Context(), target)
					if c.want == "" && err != nil || c.want != "" && (!runner.IsRefused(err) || !strings.Contains(err.Error(), c.want)) {
						t.Errorf("%v, want %q", err, c.want)
					}
					if warned := strings.Contains(fmt.Sprint(steps.Warnings()),
						"db3 has left the cluster but is still in the inventory. Take it out, and run `pgrun site.yml`. Until "+
							"then site.yml refuses, since the host's etcd data belongs to a removed member. To add the host again, move "+
							"away /var/lib/etcd/orders on that host"); warned != c.warned {
						t.Errorf("warned: %q", steps.Warnings())
					}
					if turn == 1 && len(steps.Changed()) > 0 {
						t.Errorf("the second run changes %q", steps.Changed())
					}
				}
				if c.want == "" && s.get(membersKey+"db3") != "" {
					t.Errorf("its key is still there: %q", s.get(membersKey+"db3"))
				}
			})
		})
	}
}

// A bogus key does not block the operator. Whatever its name, and however long it is renewed, it is removed if no host
// responds for it.
func TestForgetBogusKey(t *testing.T) {
	const odd = "x; reboot"
	at := func(url string) string { return `{"role":"replica","state":"running","api_url":"` + url + `"}` }
	for name, c := range map[string]struct {
		member, value string
		answers       string // at 10.0.0.99
		renewed       bool   // by an unreachable Patroni
		want, warned  string
	}{
		"no address": {member: odd, value: "{}", warned: "its key has no address"},
		"no JSON":    {member: odd, value: "\x00", warned: "its key has no address"},
		"no host's address": {member: odd, value: at("http://169.254.169.254/latest"),
			warned: "169.254.169.254, which is not a valid host address"},
		"a name for an address": {member: odd, value: at("http://metadata.internal:8008/"),
			warned: "metadata.internal, which is not a valid host address"},
		"the address of another": {member: "db9", value: at("http://10.0.0.12:8008/patroni"),
			warned: "the address of db2, a member with another name"},
		"nobody answers": {member: "db9", value: at("http://10.0.0.99:22/x"),
			warned: "no Patroni responds at http://10.0.0.99:8008"},
		"another cluster's": {member: "db9", value: at("http://10.0.0.99:8008/patroni"),
			answers: `{"patroni":{"scope":"prod","name":"db9"}}`, warned: "no Patroni of this cluster responds at"},
		"another member": {member: "db9", value: at("http://10.0.0.99:8008/patroni"),
			answers: `{"patroni":{"scope":"orders","name":"db8"}}`, warned: "the Patroni of db8 responds"},
		"it answers":               {member: "db9", value: at("http://10.0.0.99:8008/patroni"), answers: `{"patroni":{"scope":"orders","name":"db9"}}`, want: "Patroni runs on db9 and renews its key in etcd"},
		"it answers as older ones": {member: "db9", value: at("http://10.0.0.99:8008/patroni"), answers: `{"patroni":{"scope":"orders"}}`, want: "Patroni runs on db9 and renews its key in etcd"},
		"its key comes back": {member: "db9", value: at("http://10.0.0.99:8008/patroni"), renewed: true, want: "the " +
			"member's key reappeared in etcd after it was deleted"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, m := newStore(), newMachine(t, "db1")
				s.serve(m)
				m.serve("db1")
				if c.answers != "" {
					m.Serve("GET", "http://10.0.0.99:8008/patroni", 503, c.answers)
				}
				s.put(membersKey+c.member, c.value, s.grant("99999999"))
				stop := make(chan struct{})
				if c.renewed {
					go renewKey(s, membersKey+c.member, c.value, stop)
				}
				in := threeMembers(nil)
				in.Given = map[string]string{"host": naming.Handle(c.member)}
				target, steps := in.Target(t, "db1", "patroni", m, false)
				err := in.Action(t, "db1", "patroni", "forget").Do(t.Context(), target)
				close(stop)
				if c.want == "" && err != nil || c.want != "" && (!runner.IsRefused(err) || !strings.Contains(err.Error(), c.want)) {
					t.Errorf("%v, want %q", err, c.want)
				}
				if warned := fmt.Sprint(steps.Warnings()); !strings.Contains(warned, c.warned) || c.warned == "" && warned != "[]" {
					t.Errorf("warned %s, want %q", warned, c.warned)
				}
				if gone := s.get(membersKey+c.member) == ""; gone != (c.want == "") {
					t.Errorf("gone: %v\n%s", gone, steps)
				}
			})
		})
	}
}

// renewKey does what one loop of Patroni does.
func renewKey(s *store, key, value string, stop chan struct{}) {
	for {
		select {
		case <-stop:
			return
		case <-time.After(5 * time.Second):
			s.put(key, value, s.grant("30"))
		}
	}
}

// On the departing host, Patroni is stopped permanently once the cluster no longer depends on that host. The data and
// the other hosts are left alone.
func TestLeave(t *testing.T) {
	for name, c := range map[string]struct {
		departing, config string
		leaves            bool
		unit              string // "" is active
	}{
		"while it reloads": {departing: "db3", config: "scope: orders\nname: db3\n", leaves: true, unit: "reloading"},

		"it goes":           {departing: "db3", config: "scope: orders\nname: db3\npostgresql: {data_dir: /var/lib/postgresql/17/orders}\n", leaves: true},
		"another goes":      {departing: "db2", config: "scope: orders\nname: db3\n"},
		"another cluster's": {departing: "db3", config: "scope: prod\nname: db3\n"},
		"there is none":     {departing: "db3"},
	} {
		t.Run(name, func(t *testing.T) {
			s, m := newStore(), newMachine(t, "db1")
			s.serve(m)
			m.serve("db1")
			m.SetUnit(modules.Unit{Name: "patroni.service", ActiveState: cmp.Or(c.unit, "active"), UnitFileState: "enabled",
				InvocationID: "1"})
			if c.unit == "reloading" { // systemd holds a job back until that has ended
				m.OnJob("patroni.service", func(verb string) error {
					if verb == "reload" {
						m.SetUnit(modules.Unit{Name: "patroni.service", ActiveState: "active", UnitFileState: "enabled"})
					}
					return nil
				})
			}
			if c.config != "" {
				m.Put("/etc/patroni/config.yml", c.config)
			}
			s.put(membersKey+"db3", "", s.grant("30"))
			tagged := false
			m.Handle("GET", "http://10.0.0.11:8008/cluster", func(modules.Request) (*modules.Response, error) {
				role, tags := "sync_standby", ""
				if strings.Contains(m.Log(), "job reload patroni.service") {
					tagged, role, tags = true, "replica", `,"tags":{"nofailover":true}`
				}
				return &modules.Response{Status: 200, Body: []byte(`{"members":[{"name":"db1","role":"leader","state":"running","timeline":1},{"name":"db3","state":"streaming","role":"` + role + `"` + tags + `}]}`)}, nil
			})
			in := threeMembers(nil)
			in.Given = map[string]string{"host": c.departing}
			action := in.Action(t, "db3", "patroni", "leave")
			why, err := action.Due(t.Context(), in.Observer(t, "db3", "patroni", m))
			if err != nil || (why != "") != c.leaves {
				t.Fatalf("due: %q, %v", why, err)
			}
			target, steps := in.Target(t, "db3", "patroni", m, false)
			if err := action.Do(t.Context(), target); err != nil {
				t.Fatalf("%v\n%s", err, steps)
			}
			u, err := m.Unit(t.Context(), "patroni.service")
			if left := err == nil && u.ActiveState == "inactive" && u.UnitFileState == "disabled"; left != c.leaves || tagged != c.leaves || (s.get(membersKey+"db3") == "") != c.leaves && c.leaves {
				t.Errorf("%+v, %v, tagged %v\n%s", u, err, tagged, steps)
			}
			if why, err := action.Due(t.Context(), in.Observer(t, "db3", "patroni", m)); err != nil || why != "" {
				t.Errorf("still due: %q, %v", why, err)
			}
		})
	}
}

func TestYield(t *testing.T) {
	m := newMachine(t, "db3")
	m.serve("db3")
	m.Answer(func(modules.Command) (string, error) { return "", nil }, "/usr/lib/postgresql/17/bin/psql")
	var asked string
	m.Handle("POST", "http://10.0.0.11:8008/switchover", func(r modules.Request) (*modules.Response, error) {
		asked = string(r.Body)
		m.serve("db1")
		return &modules.Response{Status: 200}, nil
	})
	in := threeMembers(nil)
	in.Given = map[string]string{"host": "db3"}
	action := in.Action(t, "db1", "patroni", "yield")
	for host, want := range map[string]bool{"db1": true, "db3": false} {
		if why, err := action.Due(t.Context(), in.Observer(t, host, "patroni", m)); err != nil || (why != "") != want {
			t.Errorf("%s: due %q, %v", host, why, err)
		}
	}
	target, steps := in.Target(t, "db1", "patroni", m, false)
	if err := action.Do(t.Context(), target); err != nil || asked != `{"leader":"db3"}` {
		t.Fatalf("%v: %s\n%s", err, asked, steps)
	}
	if why, err := action.Due(t.Context(), in.Observer(t, "db1", "patroni", m)); err != nil || why != "" {
		t.Errorf("still due: %q, %v", why, err)
	}
}

// asPatroni3 makes the members respond like Patroni 3.0: a streaming replica reports only "running", and only the
// leader reports that it streams.
func (m *machine) asPatroni3(leader string) {
	m.serve(leader)
	var members, senders []string
	for i, name := range []string{"db1", "db2", "db3"} {
		role := "replica"
		if name == leader {
			role = "leader"
		} else {
			senders = append(senders, fmt.Sprintf(`{"usename":"replicator","application_name":%q,"state":"streaming","sync_state":"async"}`, name))
		}
		members = append(members, fmt.Sprintf(`{"name":%q,"role":%q,"state":"running","api_url":"http://10.0.0.1%d:8008/patroni","host":"10.0.0.1%d","port":5432,"timeline":1,"lag":0}`, name, role, i+1, i+1))
	}
	for i, name := range []string{"db1", "db2", "db3"} {
		base := fmt.Sprintf("http://10.0.0.1%d:8008", i+1)
		m.Serve("GET", base+"/cluster", 200, `{"members":[`+strings.Join(members, ",")+`],"scope":"orders"}`)
		body := `{"state":"running","role":"replica","server_version":150014,"timeline":1,"patroni":{"version":"3.0.2","scope":"orders"}}`
		if name == leader {
			body = `{"state":"running","role":"master","server_version":150014,"timeline":1,"replication":[` + strings.Join(senders, ",") + `],"patroni":{"version":"3.0.2","scope":"orders"}}`
		}
		m.Serve("GET", base+"/patroni", 200, body)
	}
}

// With Patroni 3.0 only the departing leader reports which replicas stream,
// whether or not the inventory still has it.
func TestTheLeaderGoesUnderPatroni3(t *testing.T) {
	for _, known := range []bool{true, false} {
		m := newMachine(t, "db3")
		storeWithNoData("db1", "db2", "db3").serve(m)
		m.asPatroni3("db3")
		m.Answer(func(modules.Command) (string, error) { return "", nil }, "/usr/lib/postgresql/17/bin/psql")
		m.Handle("POST", "http://10.0.0.11:8008/switchover", func(modules.Request) (*modules.Response, error) {
			m.asPatroni3("db1")
			return &modules.Response{Status: 200}, nil
		})
		in := threeMembers(nil)
		if !known {
			in.Hosts = append(in.Hosts[:2:2], in.Hosts[3])
		}
		in.Given = map[string]string{"host": "db3"}
		yield := in.Action(t, "db1", "patroni", "yield")
		if err := yield.Gate(t.Context(), in.Observer(t, "db1", "patroni", m)); err != nil {
			t.Errorf("db3 in the inventory %v: %v", known, err)
		}
		target, steps := in.Target(t, "db1", "patroni", m, false)
		if err := yield.Do(t.Context(), target); err != nil || len(steps.Reports()) != 1 || steps.Reports()[0].Done != "db3 handed over to db1" {
			t.Errorf("db3 in the inventory %v: %v, reports %v\n%s", known, err, steps.Reports(), steps)
		}
	}
}

// Patroni may reject a switchover temporarily, because the candidate is not synchronous yet. The request is retried.
func TestYieldRetries(t *testing.T) { synctest.Test(t, yieldRetries) }

func yieldRetries(t *testing.T) {
	m := newMachine(t, "db3")
	m.serve("db3")
	m.Answer(func(modules.Command) (string, error) { return "", nil }, "/usr/lib/postgresql/17/bin/psql")
	asked := 0
	m.Handle("POST", "http://10.0.0.11:8008/switchover", func(modules.Request) (*modules.Response, error) {
		if asked++; asked == 1 {
			return &modules.Response{Status: 412, Body: []byte("candidate name does not match with sync_standby")}, nil
		}
		m.serve("db1")
		return &modules.Response{Status: 200}, nil
	})
	in := threeMembers(nil)
	in.Given = map[string]string{"host": "db3"}
	target, steps := in.Target(t, "db1", "patroni", m, false)
	if err := in.Action(t, "db1", "patroni", "yield").Do(t.Context(), target); err != nil || asked != 2 {
		t.Errorf("asked %d times: %v\n%s", asked, err, steps)
	}
}

// A departing leader keeps its tags: it is refused before they change.
func TestALeaderDoesNotLeave(t *testing.T) {
	const config = "scope: orders\nname: db3\n"
	s, m := newStore(), newMachine(t, "db3")
	s.serve(m)
	m.serve("db3")
	m.SetUnit(modules.Unit{Name: "patroni.service", LoadState: "loaded", ActiveState: "active", UnitFileState: "enabled"})
	m.Put("/etc/patroni/config.yml", config)
	m.ClearLog()
	in := threeMembers(nil)
	in.Given = map[string]string{"host": "db3"}
	target, steps := in.Target(t, "db3", "patroni", m, false)
	err := in.Action(t, "db3", "patroni", "leave").Do(t.Context(), target)
	if !runner.IsRefused(err) || !strings.Contains(err.Error(), "db3 is the leader, but only a replica can leave") ||
		m.Log() != "" || m.Content("/etc/patroni/config.yml") != config {
		t.Errorf("%v\n%s\n%s", err, steps, m.Log())
	}
}

// A host that is not a member may have other services to stop. Only one that nobody knows gets a warning.
func TestRemovalOfAHostThatIsNoMember(t *testing.T) {
	for host, want := range map[string]string{"lb1": "", "db9": `neither Patroni nor the inventory knows a host "db9"`} {
		s, m := newStore(), newMachine(t, "db1")
		s.serve(m)
		m.serve("db1")
		for _, name := range []string{"db1", "db2", "db3"} {
			s.put(membersKey+name, "{}", "")
		}
		in := threeMembers(nil)
		in.Given = map[string]string{"host": host}
		target, steps := in.Target(t, "db1", "patroni", m, false)
		err := in.Action(t, "db1", "patroni", "removable").Do(t.Context(), target)
		warned := strings.Join(steps.Warnings(), "; ")
		if err != nil || !strings.Contains(warned, want) || want == "" && warned != "" {
			t.Errorf("%s: %v, warns %q", host, err, warned)
		}
	}
}

// Removing a host terminates client sessions as a restart does, so a long transaction blocks it before anything is
// changed. An unhealthy host is not checked, since that is why it is being removed.
func TestALongTransactionKeepsAHostFromLeaving(t *testing.T) {
	const long = `{"pid":4711,"user":"batch","database":"app","state":"active","seconds":640}`
	for name, c := range map[string]struct {
		transaction, unit, section string
		refused                    bool
	}{
		"none":         {"null", "active", "", false},
		"long":         {long, "active", "", true},
		"reloading":    {long, "reloading", "", true},
		"as asked for": {long, "active", "longest_transaction: 3600", false},
		"stopped":      {long, "inactive", "", false},
	} {
		m := newMachine(t, "db1")
		storeWithNoData("db1", "db2", "db3").serve(m)
		m.serve("db1")
		m.SetUnit(modules.Unit{Name: "patroni.service", LoadState: "loaded", ActiveState: c.unit})
		m.Say(c.transaction, "/usr/lib/postgresql/17/bin/psql")
		in := threeMembers(map[string]string{"patroni": c.section})
		in.Given = map[string]string{"host": "db3"}
		target, _ := in.Target(t, "db3", "patroni", m, false)
		err := in.Action(t, "db3", "patroni", "removable").Do(t.Context(), target)
		if runner.IsRefused(err) != c.refused || err != nil && !strings.Contains(err.Error(),
			`open for 640 s, but the limit is 15 s: it belongs to role "batch" in database "app" (pid 4711, active)`) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// The plan of a removal shows its switchover and the sessions that it terminates.
func TestCheckReportsWhatARemovalInterrupts(t *testing.T) {
	for host, c := range map[string]struct {
		action, want string
		outage       bool
	}{
		"db1": {"yield", "db3 hands over to db1 or db2; all sessions on db3 end", true},
		"db3": {"leave", "Patroni and PostgreSQL are stopped permanently; client sessions to be terminated: 12", false},
	} {
		m := newMachine(t, "db3")
		storeWithNoData("db1", "db2", "db3").serve(m)
		m.serve("db3")
		m.SetUnit(modules.Unit{Name: "patroni.service", LoadState: "loaded", ActiveState: "active", UnitFileState: "enabled"})
		m.Put("/etc/patroni/config.yml", "scope: orders\nname: db3\n")
		in := threeMembers(nil)
		in.Given = map[string]string{"host": "db3"}
		target, steps := in.Target(t, host, "patroni", m, true)
		err := in.Action(t, host, "patroni", c.action).Do(t.Context(), target)
		plan := steps.Planned()
		if err != nil || len(plan) != 1 || !strings.Contains(plan[0].Done, c.want) || (plan[0].Gap > 0) != c.outage {
			t.Errorf("%s: %v, planned %v\n%s", c.action, err, plan, steps)
		}
	}
}
