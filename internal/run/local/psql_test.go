//go:build linux

package local

import (
	"context"
	"errors"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/base/rounds"
	"github.com/pgrun/pgrun/modules"
)

// standInPsql responds to each query with its process ID.
const standInPsql = `#!/bin/sh
while read -r word rest; do case "$word $rest" in
 'SELECT wrong'*) echo 'ERROR: wrong' >&2; exit 3;;
 'SELECT slow'*) sleep 60;;
 'SELECT much'*) head -c 3000000 /dev/zero; echo;;
 SELECT*) echo $$;;
 '\echo'*) echo "$rest";;
esac; done
`

func newPsqlQuerier(t *testing.T) func(ctx context.Context, database, text string) (string, error) {
	h, root := newRootedHost(t)
	bin := filepath.Join(root, "psql")
	must(t, os.WriteFile(bin, []byte(standInPsql), 0o700))
	me, err := user.Current()
	must(t, err)
	return func(ctx context.Context, database, text string) (string, error) {
		result, err := h.Query(ctx, modules.Script{Bin: bin, Account: me.Username, Database: database, Text: text}.Command())
		if err != nil {
			return "", err
		}
		return strings.TrimSpace(string(result.Stdout)), nil
	}
}

func TestRowsAreWholeWithAndWithoutARound(t *testing.T) {
	ask, round := newPsqlQuerier(t), rounds.Start(t.Context())
	defer rounds.End(round)
	for _, ctx := range []context.Context{t.Context(), round} {
		rows, err := ask(ctx, "postgres", "SELECT much")
		must(t, err)
		if len(rows) != 3000000 {
			t.Errorf("%d bytes", len(rows))
		}
	}
}

func TestQueriesOfARoundShareOnePsql(t *testing.T) {
	ask := newPsqlQuerier(t)
	for name, c := range map[string]struct {
		database, text string
		shared         bool
	}{
		"another query":      {"postgres", "SELECT 2;", true},
		"another database":   {"app", "SELECT 2", false},
		"several statements": {"postgres", "SELECT 2;\nSET ROLE app", false},
		"a command of psql":  {"postgres", "SELECT 2\n\\gset", false},
	} {
		ctx := rounds.Start(t.Context())
		first, err := ask(ctx, "postgres", "SELECT 1")
		must(t, err)
		second, err := ask(ctx, c.database, c.text)
		must(t, err)
		if (first == second) != c.shared {
			t.Errorf("%s: processes %s and %s", name, first, second)
		}
		rounds.End(ctx)
		for _, pid := range []string{first, second} {
			if _, err := os.Stat("/proc/" + pid); err == nil {
				t.Errorf("%s: %s outlives the round", name, pid)
			}
		}
	}
}

func TestSharedPsqlFailsLikeASeparateOne(t *testing.T) {
	ask := newPsqlQuerier(t)
	ctx := rounds.Start(t.Context())
	defer rounds.End(ctx)
	_, err := ask(ctx, "postgres", "SELECT wrong")
	if exit := (*modules.ExitError)(nil); !errors.As(err, &exit) || exit.Code != 3 || exit.Stderr != "ERROR: wrong" {
		t.Errorf("a wrong query: %#v", err)
	}
	short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	if _, err = ask(short, "postgres", "SELECT slow"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a slow query: %v", err)
	}
	_, err = ask(ctx, "postgres", "SELECT 1")
	must(t, err)
}
