package hostcmd

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

func TestExitCodes(t *testing.T) {
	exit := helper.Command{Name: "exit", Needs: 1, Run: func(_ context.Context, args []string, _ helper.Stdio) (int,
		error) {
		code, _ := strconv.Atoi(args[0])
		if len(args) > 1 {
			return code, errors.New(args[1])
		}
		return code, nil
	}}
	for _, c := range []struct {
		args string
		code int
		told string
	}{
		{"exit 0", 0, ""}, {"exit 7", 7, ""}, {"exit 0 broken", 1, "broken\n"}, {"exit 126 broken", 126, "broken\n"},
		{"exit", 127, "needs 1 arguments"}, {"other", 127, `no helper command ["other"]`}, {"", 127, "no helper command"},
	} {
		var told strings.Builder
		code := runCommand(t.Context(), []helper.Command{exit}, strings.Fields(c.args), helper.Stdio{Err: &told})
		if code != c.code || !strings.Contains(told.String(), c.told) || (told.Len() == 0) != (c.told == "") {
			t.Errorf("%q: exit %d, %q", c.args, code, &told)
		}
	}
}

// Hosts have stored these names.
func TestNamesStayAndAreDistinct(t *testing.T) {
	known := map[string]bool{}
	for _, v := range allCommands() {
		if known[v.Name] {
			t.Errorf("two verbs are named %s", v.Name)
		}
		known[v.Name] = true
	}
	for name := range strings.FieldsSeq(
		"haproxy-command haproxy-save-state haproxy-check haproxy-ocf vrrp-hear kernel-metrics database-metrics " +
			"pooler-reconnect") {
		if !known[name] {
			t.Errorf("%s is gone", name)
		}
	}
}
