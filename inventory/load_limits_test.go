package inventory_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
)

// groupChain returns the lines of groups of which each has the next one as its child.
func groupChain(groups int) []string {
	var lines []string
	for i := 1; i < groups; i++ {
		lines = append(lines, fmt.Sprintf("g%d: {children: {g%d: }}\n", i, i+1))
	}
	return append(lines, fmt.Sprintf("g%d: {hosts: {db1: }}\n", groups))
}

func TestPastALimitNothingMoreIsRead(t *testing.T) {
	const deep = "groups are nested more than 100 levels deep"
	backward := groupChain(30_000)
	slices.Reverse(backward)
	var ranges strings.Builder
	for i := range 1000 {
		fmt.Fprintf(&ranges, "g%d: {hosts: {\"db[1:99999]\": }}\n", i)
	}
	for _, c := range []struct{ text, want string }{
		{strings.Join(groupChain(101), ""), "i.yml:100:19: g100.children: " + deep},
		{strings.Join(groupChain(30_000), ""), deep},
		{strings.Join(backward, ""), deep},
		{`all: {hosts: {"a[1:60000]": , "b[1:60000]": , c: }}`, `"b[1:60000]": the inventory has more than 100000 hosts`},
		{ranges.String(), "i.yml:11:15: g10.hosts: the groups list more than 1000000 hosts in total"},
	} {
		var problems config.Problems
		begin := spentCPU(t)
		inv := inventory.Parse("i.yml", []byte(c.text), &problems)
		if spent := spentCPU(t) - begin; spent > 4*time.Second {
			t.Errorf("%.30q: took %s", c.text, spent)
		}
		got := fmt.Sprint(problems.Err())
		if !strings.Contains(got, c.want) || strings.Count(got, "i.yml:") != 1 || len(inv.Hosts) > 0 || !inv.Broken() {
			t.Errorf("%.30q: %d hosts, %.300s\nwant %s", c.text, len(inv.Hosts), got, c.want)
		}
	}
}

func TestUpToTheLimitsAllIsRead(t *testing.T) {
	var problems config.Problems
	text := strings.Join(groupChain(100), "") + `a: {hosts: {"db[1:100000]": }}` + "\n" + `b: {hosts: {"db[1:100000]": }}`
	inv := inventory.Parse("i.yml", []byte(text), &problems)
	if err := problems.Err(); err != nil {
		t.Fatal(err)
	}
	if groups := len(inv.Host("db1").Groups); len(inv.Hosts) != 100_000 || groups != 102 {
		t.Errorf("%d hosts, the first in %d groups", len(inv.Hosts), groups)
	}
}

// Two groups a level, each with both of the next: the tree doubles with every level.
func TestAGraphDoesNotGrowWithoutEnd(t *testing.T) {
	var text, graph strings.Builder
	for i := range 50 {
		fmt.Fprintf(&text, "a%d: {children: {a%d: , b%[2]d: }}\nb%[1]d: {children: {a%[2]d: , b%[2]d: }}\n", i, i+1)
	}
	err := inventory.Parse("i.yml", []byte(text.String()), &config.Problems{}).Graph(&graph)
	if got := fmt.Sprint(err); !strings.HasPrefix(got, "the graph is larger than 32 MiB") || graph.Len() > 0 {
		t.Errorf("%s, and %d bytes", got, graph.Len())
	}
}

func TestTemplatesAreLimitedInBytes(t *testing.T) {
	var problems config.Problems
	text := "all:\n  hosts: {db1: }\n  vars:\n    big: " + strings.Repeat("x", 1<<20) + "\n    many: [" +
		strings.Repeat(`"{{ big }}", `, 100) + "]\n"
	inv := inventory.Parse("i.yml", []byte(text), &problems)
	var many []string
	config.Decode(inv.Files, inv.Host("db1").Section("many"), &many, "many", &problems)
	if got := fmt.Sprint(problems.Err()); !strings.Contains(got, "the templates produce more than 64 MiB") {
		t.Errorf("%.300s", got)
	}
}
