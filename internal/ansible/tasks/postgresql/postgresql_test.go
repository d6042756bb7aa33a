package postgresql

import (
	"context"
	"strconv"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/pg/pgclient"
)

// statementCount is a value that fakeServer replaces with the number of statements that it has recorded.
const statementCount = "<statement count>"

// fakeServer returns one row for every query, and records all other statements.
type fakeServer struct {
	found row
	ran   []string
}

func (f *fakeServer) Query(_ context.Context, sql string) (reply pgclient.Reply, err error) {
	if !strings.Contains(sql, "SELECT ") && !strings.HasPrefix(sql, "SHOW") {
		f.ran = append(f.ran, sql)
	} else if f.found != nil {
		reply.Rows = [][]*string{nil}
		for name, text := range f.found {
			if text == statementCount {
				text = strconv.Itoa(len(f.ran))
			}
			reply.Columns = append(reply.Columns, pgclient.Column{Name: name})
			reply.Rows[0] = append(reply.Rows[0], new(text))
		}
	}
	return reply, nil
}

func recordStatements(t *testing.T, found row, check bool, work func(*session) error) (ran, shown string) {
	t.Helper()
	server := &fakeServer{found: found}
	s := &session{Call: &module.Call{Check: check}, conn: server, result: &module.Result{}}
	if err := work(s); err != nil {
		t.Fatal(err)
	}
	return strings.Join(server.ran, "; "), strings.Join(s.queries, "; ")
}

func TestDropsOnlyWhatIsNamed(t *testing.T) {
	const name = `a"; --`
	for want, work := range map[string]func(*session) error{
		`DROP DATABASE "a""; --"`: func(s *session) error {
			return (&database{Name: name, State: absent}).ensureDatabase(t.Context(), s)
		},
		`DROP USER "a""; --"`: func(s *session) error {
			return (&user{Name: name, State: absent}).ensureRole(t.Context(), s, &userResult{})
		},
		`DROP EXTENSION "a""; --"`: func(s *session) error {
			return (&extension{Name: name, State: absent}).ensureExtension(t.Context(), s, &extensionResult{})
		},
	} {
		if ran, _ := recordStatements(t, row{}, false, work); ran != want {
			t.Errorf("ran %s, want %s", ran, want)
		}
		if ran, shown := recordStatements(t, row{}, true, work); ran != "" || shown != want {
			t.Errorf("check mode ran %q and showed %q", ran, shown)
		}
		if ran, _ := recordStatements(t, nil, false, work); ran != "" {
			t.Errorf("ran %s on a missing object", ran)
		}
	}
}

func TestPasswordIsNeitherSentNorShown(t *testing.T) {
	work := func(s *session) error {
		return (&user{Name: "a", NewPassword: new("geheim ä"), Encrypted: true}).ensureRole(t.Context(), s, nil)
	}
	ran, shown := recordStatements(t, nil, false, work)
	if strings.Contains(ran, "geheim") || shown != `CREATE USER "a" PASSWORD '***'` {
		t.Fatal(ran, shown)
	}
	stored := row{"can_read_password": "t", "rolpassword": strings.Split(ran, "'")[1]}
	if _, shown = recordStatements(t, stored, false, work); shown != "" {
		t.Error(shown)
	}
}

func TestPrivilegesAreCommittedOnlyIfChanged(t *testing.T) {
	work := func(s *session) error { return s.commitIfChanged(t.Context(), "REVOKE", "SELECT digest") }
	for _, digest := range []string{"same", statementCount} {
		for _, check := range []bool{true, false} {
			ran, _ := recordStatements(t, row{"digest": digest}, check, work)
			if strings.Contains(ran, "COMMIT") != (digest == statementCount && !check) {
				t.Error(digest, check, ran)
			}
		}
	}
}

func TestKeywordsCannotBringSQL(t *testing.T) {
	for _, m := range []interface{ Validate() error }{
		&user{Flags: "LOGIN; DROP"},
		&user{Settings: value.Set(value.Map(), "work_mem", value.Text("1; DROP"))},
		&database{ConnLimit: "1; DROP"},
		&privileges{Type: "table", Objects: "t", Privileges: "SELECT; DROP"},
		&privileges{Type: "table; DROP", Objects: "t", Privileges: "SELECT"},
	} {
		if err := m.Validate(); err == nil {
			t.Errorf("%+v is valid", m)
		}
	}
}
