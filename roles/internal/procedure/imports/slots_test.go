package imports_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/runner/roletest"
)

const (
	keepShop    = `{"databases":["shop"]}`
	releaseShop = `{"databases":["shop"],"is_release":true}`
	shopSlot    = "pgrun_import_shop"
)

// slotSource is db1, whose replica db2 needs 3 s to copy a slot, 5 s to stream, and 9 s to be synchronous again.
type slotSource struct {
	*fake.Host
	mu                     sync.Mutex
	config                 map[string]any
	declared               time.Time
	slots, active          string // JSON, without the brackets
	isReplica, replicaDies bool
	statements             []string
}

func inSlotSource(t *testing.T, config string, test func(*testing.T, *slotSource)) {
	synctest.Test(t, func(t *testing.T) {
		s := &slotSource{Host: fake.New()}
		if err := json.Unmarshal([]byte(config), &s.config); err != nil {
			t.Fatal(err)
		}
		s.AddUser("postgres", 105, "/var/lib/postgresql", "/bin/sh")
		s.PutDir("/run/pgrun", modules.Root(0o755))
		s.Handle("*", "http*", s.servePatroni)
		s.Answer(s.runPsql, "/usr/lib/postgresql/17/bin/psql")
		test(t, s)
	})
}

func mergePatch(config, patch map[string]any) {
	for key, value := range patch {
		old, hadMap := config[key].(map[string]any)
		switch below, isMap := value.(map[string]any); {
		case value == nil:
			delete(config, key)
		case isMap && hadMap:
			mergePatch(old, below)
		default:
			config[key] = value
		}
	}
}

func (s *slotSource) formatConfig() string {
	text, _ := json.Marshal(s.config)
	return string(text)
}

func (s *slotSource) isDeclared() bool { return strings.Contains(s.formatConfig(), shopSlot+`":{`) }

func (s *slotSource) after(seconds time.Duration, value string) string {
	if time.Since(s.declared) < seconds*time.Second {
		return ""
	}
	return value
}

func (s *slotSource) servePatroni(r modules.Request) (*modules.Response, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	isOther, body := strings.Contains(r.URL, "10.0.0.2"), `{"state":"running","role":"replica"}`
	switch {
	case isOther && s.replicaDies && s.isDeclared():
		return nil, syscall.EHOSTUNREACH
	case r.Method == "PATCH":
		var patch map[string]any
		_ = json.Unmarshal(r.Body, &patch)
		if mergePatch(s.config, patch); s.isDeclared() && s.declared.IsZero() {
			s.declared = time.Now()
		}
	case strings.HasSuffix(r.URL, "/config"):
		body = s.formatConfig()
	case strings.HasSuffix(r.URL, "/cluster"):
		body = `{"members":[{"name":"db1","role":"leader"},{"name":"db2","role":"` + s.after(9, "sync_standby") + `"}]}`
	case !isOther && !s.isReplica:
		body = `{"state":"running","role":"primary","replication":[` +
			s.after(5, `{"application_name":"db2","state":"streaming"}`) + `]}`
	}
	return &modules.Response{Status: 200, Body: []byte(body)}, nil
}

func (s *slotSource) runPsql(c modules.Command) (string, error) {
	switch argv, text := strings.Join(c.Argv, " "), string(c.Stdin); {
	case strings.Contains(argv, "host=10.0.0.2 port=5432"):
		if s.isDeclared() && !s.replicaDies {
			return s.after(3, shopSlot), nil
		}
	case strings.Contains(text, "pg_publication"):
		return fmt.Sprint(strings.Contains(argv, "shop")), nil
	case strings.Contains(text, "WHERE active"):
		return "[" + s.active + "]", nil
	case strings.Contains(text, "'slots'"):
		return `{"databases":["shop","crm"],"slots":[` + s.slots + `]}`, nil
	case strings.Contains(text, "_replication_slot("):
		s.statements = append(s.statements, text)
		s.slots = `{"name":"` + shopSlot + `","database":"shop"}`
	}
	return "", nil
}

func (s *slotSource) run(t *testing.T, request string) (changed []string, err error) {
	sections := map[string]string{"patroni": "{synchronous_mode: true, restapi_password: a, superuser_password: b}"}
	c := roletest.Cluster{Name: "old", Registry: roles.Registry(), Given: map[string]string{queries.SourceSlots: request},
		Hosts: []roletest.Host{
			{Name: "db1", Address: "10.0.0.1", Groups: []string{"postgres", "etcd"}, Sections: sections},
			{Name: "db2", Address: "10.0.0.2", Groups: []string{"postgres"}, Sections: sections},
		}}
	target, steps := c.Target(t, "db1", "patroni", s, false)
	err = c.Action(t, "db1", "patroni", queries.SourceSlots).Do(t.Context(), target)
	return steps.Changed(), err
}

func (s *slotSource) expectChanges(t *testing.T, request string, want int) {
	t.Helper()
	if changed, err := s.run(t, request); err != nil || len(changed) != want {
		t.Fatalf("%s changed %q: %v", request, changed, err)
	}
}

func TestReleasedSlotsLeaveTheConfigurationAsItWas(t *testing.T) {
	for _, config := range []string{
		`{"ttl":30}`,
		`{"ignore_slots":[{"database":"shop","plugin":"pgoutput","type":"logical"}],"slots":{"cdc":{"type":"physical"}}}`,
	} {
		inSlotSource(t, config, func(t *testing.T, s *slotSource) {
			s.expectChanges(t, keepShop, 3)
			if waited := time.Since(s.declared); !s.isDeclared() || waited < 9*time.Second {
				t.Errorf("returned after %s with %s", waited, s.formatConfig())
			}
			s.expectChanges(t, keepShop, 0)
			s.expectChanges(t, releaseShop, 1)
			s.expectChanges(t, releaseShop, 0)
			if s.formatConfig() != config {
				t.Errorf("%s has become %s", config, s.formatConfig())
			}
		})
	}
}

func TestADeadReplicaDoesNotBlockTheSlots(t *testing.T) {
	inSlotSource(t, "{}", func(t *testing.T, s *slotSource) {
		s.replicaDies = true
		s.expectChanges(t, keepShop, 3)
	})
}

func TestTheSourceDoesNotTrustARequestForSlots(t *testing.T) {
	const config = `{"ignore_slots":[{"database":"shop","pgrun_import":"pgrun_import_shop"},` +
		`{"database":"crm","pgrun_import":"pgrun_import_back_crm"}],"pause":true}`
	for request, want := range map[string]string{
		``:                             "only an import",
		`{"databases":["shop","crm"]}`: `"crm" has no publication`,
		`{"databases":["x=shop"]}`:     `"x=shop" has no publication`,
		keepShop:                       "old is paused",
		releaseShop:                    "still uses the slot " + shopSlot,
		`{"databases":["back_crm"],"is_release":true}`: "<nil>",
	} {
		inSlotSource(t, config, func(t *testing.T, s *slotSource) {
			s.active = `"` + shopSlot + `"`
			if changed, err := s.run(t, request); len(changed) > 0 || !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s changed %q: %v", request, changed, err)
			}
		})
	}
}

func TestAFormerLeaderDropsOnlyTheSlotsOfTableCopies(t *testing.T) {
	inSlotSource(t, "{}", func(t *testing.T, s *slotSource) {
		s.isReplica = true
		s.slots = `{"name":"cdc","database":"shop"},{"name":"pg_1_sync_2_3","database":"shop"},` +
			`{"name":"pg_4_sync_5_6","database":"crm"}`
		s.expectChanges(t, keepShop, 1)
		if !strings.Contains(s.statements[0], "pg_1_sync_2_3") {
			t.Errorf("ran %q", s.statements)
		}
	})
}
