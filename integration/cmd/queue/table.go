package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/pgrun/pgrun/integration/internal/suite"
)

type tally struct {
	passed, failed, notRun int
	minutes                float64
}

func (t *tally) add(r result) {
	t.minutes += r.minutes
	switch r.verdict {
	case passed:
		t.passed++
	case failed:
		t.failed++
	default:
		t.notRun++
	}
}

func (t *tally) printRow(w io.Writer, name string) {
	fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%.1f\n", name, t.passed, t.failed, t.notRun, t.minutes)
}

// printTable prints each test, and then the sums of each group. It returns the total.
func (q *queue) printTable(tests []suite.Test) (total tally) {
	tests = slices.SortedStableFunc(slices.Values(tests), func(a, b suite.Test) int {
		return cmp.Compare(a.Group, b.Group)
	})
	w := tabwriter.NewWriter(q.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\ngroup\ttest\tresult\tcommit\tminutes")
	for _, test := range tests {
		if r, ok := q.results[test.Name]; ok {
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%.1f\n", test.Group, test.Name, r.verdict, r.commit, r.minutes)
		} else {
			fmt.Fprintf(w, "%s\t%s\tnot run\t-\t-\n", test.Group, test.Name)
		}
	}
	fmt.Fprintln(w, "\ngroup\tpassed\tfailed\tnot run\tminutes")
	var group tally
	for i, test := range tests {
		group.add(q.results[test.Name])
		total.add(q.results[test.Name])
		if i+1 == len(tests) || tests[i+1].Group != test.Group {
			group.printRow(w, test.Group)
			group = tally{}
		}
	}
	total.printRow(w, "total")
	_ = w.Flush() // the results file has the same
	return total
}

// printGroups prints each group with the estimated minutes of its tests.
func (q *queue) printGroups() error {
	tests, groups, err := suite.ReadWithGroups(groupsPath)
	if err != nil {
		return err
	}
	w := tabwriter.NewWriter(q.out, 0, 0, 2, ' ', 0)
	for _, g := range groups {
		minutes := 0
		for _, test := range tests {
			if test.Group == g.Name {
				minutes += test.Minutes
			}
		}
		fmt.Fprintf(w, "%s\t%2d min\tshows\t%s\n\t\tafter\t%s\n", g.Name, minutes,
			strings.Join(g.Shows, "\n\t\t\t"), strings.Join(g.After, "\n\t\t\t"))
	}
	return w.Flush()
}
