package importer

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/pg/pgclient/pgtest"
)

// startObserved returns the port of a primary that has one reply. Without a reply it never responds.
func startObserved(t *testing.T, reply string) string {
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	server := pgtest.Server{
		Authenticate: func(s pgtest.Session) string { return s.Parameters["keepalives_idle"] },
		Answer: func(_, sql string) pgtest.Reply {
			if strings.Contains(sql, "pg_is_in_recovery") {
				return pgtest.Value("f")
			}
			return pgtest.Value(reply)
		},
	}
	if reply != "" {
		go server.Serve(listener)
	}
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	return port
}

func TestObserveQueriesTheSourceAndKeepsItsPassword(t *testing.T) {
	dead, alive := startObserved(t, ""), startObserved(t, `{"slots": {"pgrun_import_shop": {"lag": 7}}}`)
	for keywords, want := range map[string]string{
		"host=127.0.0.1,127.0.0.1 port=" + dead + "," + alive: `"Lag":7`,
		"host=127.0.0.1 port=" + dead:                         "timeout",
		"host=127.0.0.1 port=none":                            "connection string is invalid",
	} {
		leader := startObserved(t, fmt.Sprintf(`{"conninfo": "user=u password=hush keepalives_idle=5 %s"}`, keywords))
		var out strings.Builder
		began := time.Now()
		if _, err := StatusCommand().Run(t.Context(), []string{"127.0.0.1", leader}, helper.Stdio{Out: &out}); err != nil {
			t.Fatal(err)
		}
		got, took := out.String(), time.Since(began)
		if !strings.Contains(got, want) || strings.Contains(got, "hush") || took > 2*statusTimeout {
			t.Errorf("%s: after %s, %s", keywords, took, got)
		}
	}
}
