package metrics

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/pgrun/pgrun/internal/base/escape/escapetest"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

func TestOlderKernel(t *testing.T) {
	// The host runs 6.1.0-10, and these kernels have not changed since the boot.
	for _, c := range []struct{ name, kernels, want string }{
		{"the newest runs", "6.1.0-9 6.1.0-10", "} 0\n"},
		{"an older one runs", "6.1.0-10 6.1.0-11", `pgrun_kernel_older{running="6.1.0-10",newest="6.1.0-11"} 1` + "\n"},
		{"the one that runs was installed again", "6.1.0-9", "} 0\n"},
		{"the hypervisor has the kernel", "", "} 0\n"},
	} {
		dir := t.TempDir()
		err := writeKernelMetric(t.Context(), dir, "6.1.0-10", strings.Fields(c.kernels))
		if out, _ := os.ReadFile(dir + "/pgrun_kernel.prom"); err != nil || !strings.HasSuffix(string(out), c.want) {
			t.Errorf("%s: %v\n%swant the end %q", c.name, err, out, c.want)
		}
	}
}

// A package keeps the build time of its files, so the modification time is useless.
func TestAKernelThatCameAfterTheBootDoesNotCount(t *testing.T) {
	dir, past := t.TempDir(), time.Now().Add(-time.Hour)
	for _, name := range []string{"vmlinuz-6.1.0-11", "initrd.img-6.1.0-11"} {
		file := filepath.Join(dir, name)
		if os.WriteFile(file, nil, 0o600) != nil || os.Chtimes(file, past, past) != nil {
			t.Fatal("cannot make", file)
		}
	}
	if had := kernelsAt(dir, time.Now().Add(-time.Minute)); len(had) > 0 {
		t.Errorf("before they came: %q", had)
	}
	if had := kernelsAt(dir, time.Now().Add(time.Minute)); !slices.Equal(had, []string{"6.1.0-11"}) {
		t.Errorf("after they came: %q", had)
	}
}

func TestDatabases(t *testing.T) {
	const script = `#!/bin/sh
case "$PGOPTIONS" in *"search_path=pg_catalog -c role=none"*read_only=on*) ;; *) exit 9;; esac
database=${3#"dbname='"}
database=${database%"'"}
case "$database $9" in
postgres*is_in_recovery*) [ "$RECOVERY" ] || exit 2; echo "$RECOVERY";;
postgres*datname*) printf '%s\n' zoo locked 'host=x y';;
locked*) echo timeout >&2; exit 3;;
*" --file=q.sql") echo "b $database"; echo "a $database";;
esac`
	psql := filepath.Join(t.TempDir(), "psql")
	if err := os.WriteFile(psql, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PGOPTIONS", "-c role=owner")
	for recovery, want := range map[string]string{"f": "a host=x y\na zoo\nb host=x y\nb zoo\n", "t": "", "": ""} {
		t.Setenv("RECOVERY", recovery)
		var out, told strings.Builder
		code, err := Databases().Run(t.Context(), []string{psql, "q.sql"}, helper.Stdio{Out: &out, Err: &told})
		if code != 0 || err != nil || out.String() != want || strings.Contains(told.String(), "timeout") != (want != "") {
			t.Errorf("in recovery %q: exit %d, %v\n%s%s", recovery, code, err, &out, &told)
		}
	}
}

func TestDifferentNamesGetDifferentLabels(t *testing.T) {
	format := func(database, schema, name string) string {
		return formatMetric(database, fmt.Sprintf("m\t%x\t%x\t0.5", schema, name))
	}
	if got := format("my.db", "public", "заказ"); got != `m{datname="my.db",relation="public.заказ"} 0.5` {
		t.Error(got)
	}
	seen := map[string][3]string{}
	for _, s := range append(escapetest.Strings(1000), "\xe4", "\xf6", `\xe4`, `"\xe4"`) {
		for _, names := range [][3]string{{s, "a", "b"}, {"d", s + ".a", "b"}, {"d", s, "a.b"}, {"d", "a", s}} {
			line := format(names[0], names[1], names[2])
			if other, ok := seen[line]; ok && other != names || !utf8.ValidString(line) || strings.Contains(line, "\n") {
				t.Errorf("%q and %q: %s", names, other, line)
			}
			seen[line] = names
		}
	}
}
