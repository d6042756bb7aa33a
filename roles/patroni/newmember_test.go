package patroni_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/census/censustest"
	"github.com/pgrun/pgrun/roles/internal/member/maintenance"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
	"github.com/pgrun/pgrun/runner/roletest"
)

func TestNewMemberThatLacksALibrary(t *testing.T) {
	const library, extension = "/usr/lib/postgresql/17/lib/series-1.so", "postgresql-17-series"
	c := threeMembers(map[string]string{"postgres": "packages: [" + extension + "]"})
	leader := fake.New()
	leader.Put(library, "")
	leader.Serve("GET", "http://10.0.0.11:8008/patroni", 200, `{"state": "running", "role": "primary"}`)
	leader.Answer(func(psql modules.Command) (string, error) {
		output, _ := censustest.Answer(&census.Census{Databases: []census.Database{{Name: "app", AllowsConnections: true,
			Content: census.Content{Libraries: []string{"$libdir/series-1", "$libdir/gone"}}}}}, psql)
		return output, nil
	}, psqlPath)
	target, _ := c.Target(t, "db1", "patroni", leader, false)
	status, err := roletest.Answer(t, c, "patroni", queries.Files, target.Observer)
	if err != nil {
		t.Fatal(err)
	}
	if len(status) != 1 {
		t.Fatalf("the leader reports %v", status)
	}
	needed := queries.Listing{Host: "db1", Value: status}

	for _, x := range []struct {
		name, version, file string
		answer              queries.Listing
		refusal, warning    string
	}{
		{name: "has it", version: "2-1", file: library, answer: needed},
		{name: "has data", version: "2-1", file: "/var/lib/postgresql/17/orders/global/pg_control", answer: needed},
		{name: "newer package", version: "2-1", answer: needed, refusal: "-pgdg-archive]"},
		{name: "same package", version: "1-2", answer: needed, refusal: "add a package that provides it"},
		{name: "no answer", version: "2-1", answer: queries.Listing{Host: "db1", Unknown: "is unreachable"},
			warning: "db1: is unreachable"},
	} {
		h := fake.New()
		h.Install(fake.Package{Name: extension, Version: x.version})
		h.Serve("GET", "http://10.0.0.11:8008/config", 200, `{"ttl": 30}`)
		if x.file != "" {
			h.Put(x.file, "17")
		}
		target, steps := c.Target(t, "db2", "patroni", h, false)
		target.Controller = consult.Fake(func(_ context.Context, r consult.Request) ([]queries.Listing, error) {
			if r.Name == string(queries.Versions) {
				return []queries.Listing{{Host: "db1", Value: map[string]string{extension: "1-1"}}}, nil
			}
			return []queries.Listing{x.answer, {Host: "db2"}}, nil
		})
		err := maintenance.RefuseMissingFiles(t.Context(), target)
		if runner.IsRefused(err) != (x.refusal != "") || !strings.Contains(fmt.Sprint(err), x.refusal) {
			t.Errorf("%s: %v, want %q", x.name, err, x.refusal)
		}
		if got := strings.Join(steps.Warnings(), ""); (got == "") != (x.warning == "") || !strings.Contains(got, x.warning) {
			t.Errorf("%s: warns %q, want %q", x.name, got, x.warning)
		}
	}
}
