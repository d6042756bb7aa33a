//go:build linux

package commands

import (
	"net"
	"os"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/pg/pgclient/pgtest"
)

// serveFakePostgres returns one row for SELECT, fails on FAIL, and echoes any other query as its command tag.
func serveFakePostgres(listener net.Listener, commits chan<- bool) {
	pgtest.Server{Answer: func(_, sql string) pgtest.Reply {
		switch {
		case sql == "FAIL":
			return pgtest.Failure("no", "why")
		case sql == "COMMIT":
			commits <- true
			return nil
		case strings.HasPrefix(sql, "SELECT"):
			return pgtest.Value("7")
		}
		return pgtest.Done(sql)
	}}.Serve(listener)
}

func TestQuery(t *testing.T) {
	dir, _ := os.MkdirTemp("", "pg") // a socket path must be short
	defer os.RemoveAll(dir)
	listener, err := net.Listen("unix", dir+"/.s.PGSQL.5432")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	commits := make(chan bool, 1)
	go serveFakePostgres(listener, commits)
	for _, c := range []struct {
		args           string
		check, commits bool
		want           []string
	}{
		{`query: SELECT '%'`, false, true, has(unchanged, `"query_result":[{"n":7}]`, `"rowcount":1`)},
		{`query: [INSERT 0 2, DELETE 0]`, false, true, has(changed, `"rowcount":2`, `_results":[{},{}]`)},
		{`query: [UPDATE 0, SHOW]`, false, true, has(unchanged)},
		{`query: CREATE TABLE`, true, false, has(changed)},
		{`query: VACUUM, autocommit: yes`, false, false, has(changed)},
		{`query: VACUUM, autocommit: yes`, true, false, has("check mode")},
		{`query: "ROLLBACK; INSERT 0 1"`, true, false, has("check mode")},
		{`query: [abort work, INSERT 0 1]`, true, false, has("check mode")},
		{`query: ROLLBACK TO s`, true, false, has(changed)},
		{`query: [INSERT 0 1, FAIL]`, false, false, has("'FAIL': no\nHINT:  why")},
		{`query: X %s-%s %s %s%%, positional_args: ['a''\', -1, null, [1, b]]`, false, true,
			has(`X  E'a''\\\\'- -1 NULL '{1, \"b\"}'%"`)},
		{`query: X %(a)s, named_args: {a: "%(a)s"}`, false, true, has(`"query":"X '%(a)s'"`)},
		{`query: X %(b)s, named_args: {a: 1}`, false, false, has("no argument")},
		{`query: X %s, positional_args: [1, 2]`, false, false, has("more values")},
		{`query: X %s, positional_args: ["\0"]`, false, false, has("null byte")},
	} {
		args := c.args + ", login_unix_socket: " + dir
		runTasks(t, []task{{module: "postgresql_query", args: args, check: c.check, want: c.want}})
		if (len(commits) > 0 && <-commits) != c.commits {
			t.Errorf("%s: commits is not %t", c.args, c.commits)
		}
	}
}

func TestDecodeValue(t *testing.T) {
	for _, c := range []struct {
		kind       int
		text, want string
	}{
		{16, "f", "false"}, {25, "1", `"1"`}, {1700, "2.00", "2.0"}, {701, "NaN", `"NaN"`},
		{3802, `{"a": [1]}`, `{"a":[1]}`}, {1007, "{{1,NULL},{2,3}}", "[[1,null],[2,3]]"},
		{1009, `{a,"b,\"","NULL",""}`, `["a","b,\"","NULL",""]`},
		{1184, "2024-01-02 03:04:05.5+00", `"2024-01-02T03:04:05.500000+00:00"`},
		{1186, "1 mon 2 days 01:00:00.5", `"32 days, 1:00:00.500000"`}, {1186, "-00:00:01", `"-1 day, 23:59:59"`},
	} {
		if got := string(value.JSON(decodeValue(c.kind, c.text))); got != c.want {
			t.Errorf("%s: %s, want %s", c.text, got, c.want)
		}
	}
}
