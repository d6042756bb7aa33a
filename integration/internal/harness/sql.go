//go:build integration || bench

package harness

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// AppSQL runs a query in the database app of a host's local PostgreSQL.
func AppSQL(t *testing.T, h *lab.Host, query string) string {
	t.Helper()
	return Exec(t, h, "runuser", "-u", "postgres", "--", "psql", "-XAtqd", "app", "-c", query)
}

// AwaitAnswer waits until a query on a host returns want.
func AwaitAnswer(t *testing.T, h *lab.Host, database, query, want string) {
	t.Helper()
	Eventually(t, time.Minute, func(ctx context.Context) error {
		got, err := h.Exec(ctx, "runuser", "-u", "postgres", "--", "psql", "-XAtq", "-d", database, "-c", query)
		if err == nil && strings.TrimSpace(got) != want {
			err = fmt.Errorf("%s on %s: %q, want %q", query, h.Name, got, want)
		}
		return err
	})
}

const MajorVersionQuery = "SELECT current_setting('server_version_num')::int / 10000"

// SQL runs a query on a host's local PostgreSQL.
func SQL(t *testing.T, h *lab.Host, query string) string {
	t.Helper()
	return Exec(t, h, "runuser", "-u", "postgres", "--", "psql", "-XAtqc", query)
}

// FindSQL returns the indented code block that begins with start from a page in docs.
func FindSQL(t *testing.T, page, start string) string {
	block := regexp.MustCompile(`(?m)^ {4,}` + regexp.QuoteMeta(start) + `.*\n( {4,}.*\n)*`).Find(ReadFile(t,
		RepoPath(t, "docs/"+page)))
	if block == nil {
		t.Fatalf("%s has no %s", page, start)
	}
	return string(block)
}

func InApp(t *testing.T, h *lab.Host, query string) string {
	t.Helper()
	return Exec(t, h, "runuser", "-u", "postgres", "--", "psql", "-XAtq", "-d", "app", "-c", query)
}
